"""The options for the addresses of a host, which several commands have, and what they say of them."""

import click

from covey.client.daemon import DaemonInfo
from covey.parse.addresses import manager_address

advertise = click.option(
    "--advertise-addr",
    "advertise_address",
    metavar="ADDRESS",
    help="Address or interface by which other nodes reach this one. A first manager with several may need it.",
)
listen = click.option(
    "--listen-addr",
    "listen_address",
    metavar="ADDRESS",
    help="Address or interface on which this host listens while it is a manager. [default: all]",
)
data_path = click.option(
    "--data-path-addr",
    "data_address",
    metavar="ADDRESS",
    help="Address or interface for overlay network traffic, if it differs from the advertised one.",
)


def address_notes(info: DaemonInfo) -> list[str]:
    """Say what is unusual about the addresses of a node."""
    translated = (
        f"{info.data_address} is not an address of this host, so a 1:1 NAT must translate it to and from "
        f"{info.local_data_address}"
    )
    return [note for note in (translated if info.local_data_address else "", info.join_refusal) if note]


def join_address(info: DaemonInfo) -> str:
    """Return the address for `covey join`: this manager's, with the control port."""
    return manager_address(info.advertise_address)

"""What the login to a host tells about the address that its node should advertise."""

from collections.abc import Iterator
from ipaddress import IPv4Address

from covey.client.daemon import DaemonInfo

from .remote_host import RemoteHost


def preferred_address(remote: RemoteHost, *, encrypt_networks: bool) -> str:
    """Return the address that a first manager with several takes: the one that ssh has reached.

    Without encryption there is none, and the user must choose, because that address is usually the public one.
    """
    return remote.ssh_address if encrypt_networks and _is_usable(remote.ssh_address) else ""


def nat_notes(remote: RemoteHost, info: DaemonInfo) -> Iterator[str]:
    """Point out a host that is reached at an address which it does not have, and which its node does not advertise."""
    if remote.ssh_address != info.advertise_address:
        return
    if _is_usable(outside := remote.login.name):
        is_translated = outside != remote.ssh_address
    else:  # a name, or an alias of ssh
        outside, is_translated = (
            "PUBLIC_ADDRESS",
            _is_public(remote.ssh_client) and not _is_public(remote.ssh_address),
        )
    if is_translated:
        yield (
            f"{remote.login.name} is behind a NAT, and tells other nodes to use {info.advertise_address}. If they "
            f"cannot reach it, run `covey -H {remote.login} node set-address --advertise-addr {outside}`"
        )


def _is_public(address: str) -> bool:
    return _is_usable(address) and IPv4Address(address).is_global


def _is_usable(address: str) -> bool:
    try:
        return not IPv4Address(address).is_loopback
    except ValueError:
        return False

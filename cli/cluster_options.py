"""The options for settings of the cluster, in `covey init`, `covey node add --init` and `covey cluster update`."""

from collections.abc import Callable
from typing import Any, TypeVar

import click

from covey import limits
from covey.model.quantity import duration_ns
from covey.parse.addresses import subnet

from .options import BoundedInt, ParsedType, several

F = TypeVar("F", bound=Callable[..., Any])

_DURATION = ParsedType("duration", duration_ns)
_OPTIONS = (
    click.option(
        "--task-history-limit",
        "task_history_per_slot",
        type=BoundedInt(-1, limits.task_history_max),
        help="Number of tasks to keep per slot, including ended ones; -1: keep all.",
    ),
    click.option(
        "--dispatcher-heartbeat",
        "heartbeat_period_ns",
        type=_DURATION,
        help="Heartbeat interval of nodes. A node is down after three missed heartbeats.",
    ),
    click.option(
        "--cert-expiry",
        "node_certificate_ns",
        type=_DURATION,
        help="Validity period of new node certificates.",
    ),
    click.option(
        "--tunnel-rotation",
        "tunnel_rotation_ns",
        type=_DURATION,
        help="How often encrypted networks get new keys.",
    ),
    click.option(
        "--encrypt-networks/--plain-networks",
        default=None,
        help="Whether the traffic of all overlay networks is encrypted between nodes. A new cluster encrypts it, "
        "unless its data path is an interface of WireGuard or Tailscale.",
    ),
    click.option(
        "--autolock/--no-autolock",
        default=None,
        help="Encrypt the keys on the managers' disks. A manager that restarts then needs `covey unlock`.",
    ),
    click.option(
        "--risky-changes",
        type=click.Choice(["refuse", "warn"]),
        help="What happens to a change that would take a task's data away, or split a database. With refuse, it "
        "needs --accept-risk. [default: refuse]",
    ),
)

network_options = several(
    click.option(
        "--data-path-port",
        "vxlan_port",
        type=click.IntRange(1024, 49151),
        help="UDP port for overlay network traffic (VXLAN). It cannot be changed later. [default: 4789]",
    ),
    click.option(
        "--default-addr-pool",
        "address_pools",
        type=ParsedType("subnet", subnet),
        multiple=True,
        help="Address pool for the subnets of networks, IPv4 or IPv6. It cannot be changed later. [default: "
        "10.0.0.0/8, or 10.128.0.0/9 if this host is in 10.0.0.0/12; and a unique local /48]",
    ),
    click.option(
        "--default-addr-pool-mask-length",
        "subnet_prefix_length",
        type=click.IntRange(8, 29),
        help="Prefix length of the IPv4 subnets taken from the pool. [default: 24]",
    ),
)
"""What only a new cluster can choose."""


def settings_options(command: F) -> F:
    """Add the options to a command."""
    for option in reversed(_OPTIONS):
        command = option(command)
    return command


def settings_in_fields(options: dict[str, Any]) -> dict[str, Any]:
    """Return the given options with the names and units that `ClusterSpec` has for them."""
    renamed = dict(options)
    if (period_ns := renamed.pop("heartbeat_period_ns", None)) is not None:
        renamed["heartbeat_period_ms"] = period_ns // 1_000_000
    if (risky_changes := renamed.pop("risky_changes", None)) is not None:
        renamed["refuse_risky_changes"] = risky_changes == "refuse"
    return renamed


def init_arguments(options: dict[str, Any]) -> dict[str, Any]:
    """Return the given options as `DaemonClient.init` takes them."""
    return settings_in_fields(options) | {
        "plain_networks": options.get("encrypt_networks") is False,
        "warn_of_risky_changes": options.get("risky_changes") == "warn",
    }

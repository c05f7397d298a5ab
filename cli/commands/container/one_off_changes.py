"""`covey rename`, `update`, `pause`, `unpause`, `network connect` and `disconnect`: changes of one-off tasks."""

from collections.abc import Awaitable, Callable, Sequence
from typing import Any

import click

from cli.options import BoundedInt, ParsedType, example
from covey.client.host import Host
from covey.client.one_off_changes import OneOffChanges
from covey.model.containers.container_limits import with_limits
from covey.model.objects import Revision
from covey.model.one_offs import with_restart
from covey.model.quantity import size_bytes
from covey.model.specs import NetworkAttachmentSpec, RestartPolicy, ServiceSpec
from covey.parse.addresses import address, gateway_priority
from covey.parse.amounts import nano_cpus
from covey.parse.container import restart_policy

from .limit_options import cpu_shares_option, cpuset_option, memory_swap_option
from .one_offs import NAMES, for_each_one_off


def _change(
    host: Host, names: Sequence[str], for_services: str, change: Callable[[OneOffChanges], Awaitable[None]]
) -> None:
    """Change each of these, and print its name. `for_services` is the command of `covey service` to use for those."""
    for_each_one_off(host, names, for_services, lambda cluster, it: change(OneOffChanges(cluster, it.id)))


@click.command(epilog=example("covey rename demo old-demo"))
@click.argument("name")
@click.argument("new_name")
@click.pass_obj
def rename(host: Host, name: str, new_name: str) -> None:
    """Rename a container. Its DNS name changes too."""
    _change(
        host, [name], f"update --network-add name=NETWORK,alias={new_name}", lambda it: it.rename(new_name)
    )


@click.command(epilog=example("covey update --restart always -m 512m demo"))
@NAMES
@click.option(
    "--restart",
    type=ParsedType("policy", restart_policy),
    help="Restart policy: no, on-failure[:ATTEMPTS], always or unless-stopped.",
)
@click.option(
    "-m",
    "--memory",
    "--limit-memory",
    "memory_bytes",
    type=ParsedType("bytes", size_bytes),
    help="Memory limit; 0: no limit.",
)
@click.option(
    "--cpus",
    "--limit-cpu",
    "nano_cpus",
    type=ParsedType("cpus", nano_cpus),
    help="CPU limit; 0: no limit.",
)
@click.option(
    "--pids-limit",
    "--limit-pids",
    "pids",
    type=BoundedInt(0, 1_000_000_000),
    help="Process limit; 0: no limit.",
)
@cpu_shares_option
@cpuset_option
@memory_swap_option
@click.pass_context
def update(
    ctx: click.Context, /, names: tuple[str, ...], restart: RestartPolicy | None, **given: Any
) -> None:
    """Change the restart policy or the limits of single containers, without restarting them."""
    limits = {name: value for name, value in given.items() if value is not None}
    has_policy = ctx.get_parameter_source("restart") is click.core.ParameterSource.COMMANDLINE
    if not (limits or has_policy):
        raise click.UsageError(
            "name a change: --restart, --memory, --cpus or --pids-limit; for a service, use covey service update"
        )

    def edit(revision: Revision) -> tuple[ServiceSpec, str]:
        spec = with_restart(revision.spec, restart) if has_policy else revision.spec
        return with_limits(spec, **limits), ""

    _change(ctx.obj, names, "update", lambda it: it.change(edit))


@click.command(epilog=example("covey pause demo"))
@NAMES
@click.pass_obj
def pause(host: Host, names: tuple[str, ...]) -> None:
    """Pause all processes of containers."""
    _change(host, names, "stop", lambda it: it.set_paused(paused=True))


@click.command(epilog=example("covey unpause demo"))
@NAMES
@click.pass_obj
def unpause(host: Host, names: tuple[str, ...]) -> None:
    """Resume paused containers."""
    _change(host, names, "start", lambda it: it.set_paused(paused=False))


@click.command("connect", epilog=example("covey network connect --alias db backend demo"))
@click.argument("network")
@click.argument("name")
@click.option("--alias", "aliases", multiple=True, metavar="NAME", help="Add a DNS alias on the network.")
@click.option("--ip", type=ParsedType("address", address), help="IPv4 address of the container.")
@click.option("--ip6", type=ParsedType("address", address), help="IPv6 address of the container.")
@click.option(
    "--gw-priority",
    type=ParsedType("number", gateway_priority),
    help="Gateway priority: the network with the highest one provides the default route. [default: 0]",
)
@click.pass_obj
def connect_network(
    host: Host,
    network: str,
    name: str,
    aliases: tuple[str, ...],
    ip: str | None,
    ip6: str | None,
    gw_priority: int | None,
) -> None:
    """Connect a container to a network, even while it runs."""
    wanted = NetworkAttachmentSpec(network, aliases, ip or "", ip6 or "", gw_priority or 0)
    _change(host, [name], f"update --network-add {network}", lambda it: it.connect(wanted))


@click.command("disconnect", epilog=example("covey network disconnect backend demo"))
@click.argument("network")
@click.argument("name")
@click.option("-f", "--force", is_flag=True, expose_value=False, help="Accepted as in Docker; no effect.")
@click.pass_obj
def disconnect_network(host: Host, network: str, name: str) -> None:
    """Disconnect a container from a network, even while it runs."""
    _change(host, [name], f"update --network-rm {network}", lambda it: it.disconnect(network))

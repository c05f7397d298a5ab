"""`covey run`."""

import os
from collections.abc import Sequence
from random import SystemRandom
from typing import Any

import click
from msgspec.structs import replace

from cli import app, option_headings
from cli.docker_compat import OneOffCommand, misplaced_option
from cli.find_registry_login import registry_login_option
from cli.find_task import find_task
from cli.options import ParsedType, example, given_options
from cli.run_task import run_one_off
from cli.service_options import (
    COUNT,
    container_flags,
    env_file_option,
    flattened,
    shared_options,
    some_options,
    variables_of,
)
from cli.service_urls import print_urls
from cli.spec.apply_options import create_spec
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.views import ServiceDetail
from covey.errors import CoveyError, InvalidArgument
from covey.model.containers.container_limits import with_limits
from covey.model.containers.node_access import flags_text, needs_of
from covey.model.names import default_name
from covey.model.networks import predefined
from covey.model.one_offs import NOT_RUN, generated_name, like
from covey.model.placement.sidecars import CONTAINER, with_named_owner, with_owner
from covey.model.routing.access import access_of, without_loosening
from covey.model.specs import NetworkAttachmentSpec, ServiceSpec
from covey.parse import addresses, container, mounts
from covey.parse.labelled_options import ALLOW_FROM

from .limit_options import LIMITS, cpu_shares_option, cpuset_option, memory_swap_option

_FIRST = (
    *("--env", "--publish", "--network --net", "--secret", "--config", "--mount", "--constraint"),
    *("--entrypoint", "--user", "--workdir", "--hostname -h", "--container-label= -l --label"),
    *("--limit-memory -m --memory", "--limit-cpu --cpus", "--limit-pids --pids-limit", "--shm-size"),
    *("--reserve-memory", "--reserve-cpu", "--generic-resource", "--oom-score-adj", "--ulimit", "--sysctl"),
    *("--group --group-add", "--host= --add-host", "--dns", "--dns-search", "--dns-option"),
    *("--init", "--read-only", "--no-new-privileges", "--pull", "--log-driver", "--stop-signal"),
    *("--health-cmd", "--health-interval", "--health-timeout", "--health-retries", "--health-start-period"),
    *("--health-start-interval", "--no-healthcheck"),
    *("--device", "--privileged", "--pid", "--ipc", "--userns", "--blkio-weight"),
    *("--device-read-bps", "--device-write-bps", "--device-read-iops", "--device-write-iops"),
)
"""The options of services that the help lists first, with Docker's names for them. All others of the container follow."""
_PLACED = {"--tty", "--stop-grace-period", *(each.split()[0].removesuffix("=") for each in _FIRST)}
_OF_SERVICES = (*_FIRST, *(flag for flag in container_flags() if flag not in _PLACED))

volume_option = click.option(
    "-v",
    "--volume",
    type=ParsedType("volume", lambda text: mounts.volume(text, os.path.abspath)),
    multiple=True,
    help="Mount a volume or a directory of the node: data:/data, or /srv/www:/www:ro.",
)


@click.command(
    cls=OneOffCommand,
    headings=option_headings.RUN,
    context_settings={"allow_interspersed_args": False},
    epilog=example(
        "covey run --rm -it alpine:3 sh",
        "covey run --rm --like shop_web ./manage.py migrate",
        "covey run --rm -i --network shop_default postgres:17 psql -h db -U shop < fix.sql",
        "covey run --rm -it --network container:web.1 --pid container:web.1 alpine:3 sh",
        "covey run -d --name demo -p 8080:80 nginx:stable",
    ),
)
@click.argument("words", nargs=-1, type=click.UNPROCESSED, metavar="IMAGE [COMMAND] [ARG]...")
@click.option("-i", "--interactive", is_flag=True, help="Pass stdin on to the command.")
@click.option("-t", "--tty", is_flag=True, help="Allocate a pseudo-TTY.")
@click.option("-d", "--detach", is_flag=True, help="Run in the background, and print the container's id.")
@click.option(
    "--rm", is_flag=True, help="Remove the container when it exits; without -d, also if this command dies."
)
@click.option(
    "--name", help="Container name, for other commands and in DNS. [default: made from the image name]"
)
@click.option(
    "--like",
    metavar="SERVICE",
    help="Copy the settings of a service: its image, environment, secrets, configs, limits, "
    "networks and constraints, and its capabilities, devices, --privileged, --pid and "
    "--ipc. Not its mounts, ports, labels, health check or traffic. Leave out IMAGE then.",
)
@click.option(
    "--restart",
    type=ParsedType("policy", container.restart_policy),
    help="Restart policy: no, on-failure[:ATTEMPTS], always or unless-stopped. [default: no]",
)
@volume_option
@click.option(
    "--tmpfs",
    type=ParsedType("path", mounts.tmpfs),
    multiple=True,
    help="Mount a directory in memory: /run:size=64m.",
)
@click.option(
    "--network-alias", multiple=True, metavar="NAME", help="Add a DNS alias on the container's networks."
)
@click.option(
    "--ip", type=ParsedType("address", addresses.address), help="A fixed IPv4 address on its first --network."
)
@click.option(
    "--ip6",
    type=ParsedType("address", addresses.address),
    help="A fixed IPv6 address on its first --network.",
)
@click.option(
    "--stop-timeout",
    type=COUNT,
    help="Seconds to wait for the container to stop before killing it. [default: 10]",
)
@env_file_option
@some_options(_OF_SERVICES)
@cpu_shares_option
@cpuset_option
@memory_swap_option
@shared_options
@click.pass_obj
def run(host: Host, /, **options: Any) -> int:
    """Run a command once, in a new container on any node.

    It starts at most once, unless --restart says otherwise. Exits with the command's exit code; 125: it was not
    started, or not followed to its end; 126: it cannot be run; 127: there is no such command.
    """
    try:
        model = app.run(lambda: _service(host, options["like"])) if options["like"] is not None else None
        asked = app.as_usage_error(lambda: spec_of(options, model))
        spec = app.run(lambda: _with_owners_id(host, asked)) if asked.task.network_of else asked
    except CoveyError as error:
        app.print_error(error)
        return NOT_RUN
    code = run_one_off(
        host,
        spec,
        detach=options["detach"],
        interactive=options["interactive"],
        tty=options["tty"],
        auto_remove=options["rm"],
        restart=options["restart"],
        resolve_image=model is None and not options["no_resolve_image"],
        like_service_id=model.service.id if model else "",
        quiet=options["quiet"],
    )
    if code == 0 and options["detach"] and spec.endpoint.ports and not options["quiet"]:
        print_urls(host, [spec.name], err=True)  # stdout has only the id
    return code


async def _service(host: Host, name: str) -> ServiceDetail:
    async with connect(host) as cluster:
        return await cluster.get_service(name)


async def _with_owners_id(host: Host, spec: ServiceSpec) -> ServiceSpec:
    async with connect(host) as cluster:
        return with_owner(spec, (await find_task(cluster, spec.task.network_of)).id)


def spec_of(options: dict[str, Any], model: ServiceDetail | None) -> ServiceSpec:
    """Return the spec of the container, as if it were for a service."""
    chosen = flattened(given_options(options))
    chosen.update(_command(options, model))
    if (flag := misplaced_option(run, chosen.get("args", ()))) is not None:
        app.print_warnings([f"{flag} is passed to the container; put options of covey before the image"])
    base = like(model.stable.spec) if model else ServiceSpec()
    if any(each.target.startswith(CONTAINER) for each in options["network"]):
        container_part = replace(base.task.container, dns=None, hosts=())
        base = replace(base, task=replace(base.task, container=container_part, networks=()))
    if model and chosen.get("publish"):  # it runs the same program, with the same secrets
        in_force = without_loosening(access_of(model.stable.spec), access_of(model.revision.spec))
        base = ALLOW_FROM.put(base, in_force.allow_from)
    chosen.setdefault(
        "name",
        generated_name(
            f"{model.service.name}-run" if model else default_name(chosen["image"]), SystemRandom()
        ),
    )
    chosen["env"] = variables_of(chosen)
    chosen["mount"] = (*options["mount"], *options["volume"], *options["tmpfs"])
    targets = [each.target for each in chosen["mount"]]
    if twice := next((each for each in targets if targets.count(each) > 1), None):
        raise InvalidArgument(f"{twice} is mounted twice; give each mount its own target")
    if options["stop_timeout"] is not None:
        chosen["stop_grace_period"] = options["stop_timeout"] * 1_000_000_000
    if options["with_registry_auth"]:
        chosen.update(registry_login_option(chosen.get("image", base.task.container.image)))
    del chosen["with_registry_auth"]
    if options["ip"] or options["ip6"]:
        chosen["network"] = _with_addresses(
            chosen.get("network", ()), options["ip"] or "", options["ip6"] or ""
        )
    limits = {name: chosen.pop(name) for name in LIMITS if name in chosen}
    spec = with_limits(create_spec(chosen, base), **limits)
    if model and (access := _access_taken(spec, create_spec(chosen))):
        app.print_warnings([f"the container inherits host access from {model.service.name}: {access}"])
    if (aliases := options["network_alias"]) and not spec.task.networks:
        raise InvalidArgument(
            f"--network-alias {aliases[0]}: the container is not on a network; add --network"
        )
    networks = tuple(replace(each, aliases=(*each.aliases, *aliases)) for each in spec.task.networks)
    return with_named_owner(replace(spec, task=replace(spec.task, networks=networks)))


def _with_addresses(
    networks: Sequence[NetworkAttachmentSpec], ipv4: str, ipv6: str
) -> tuple[NetworkAttachmentSpec, ...]:
    """Give the first network the addresses of `--ip` and `--ip6`, as Docker does."""
    flag = f"--ip {ipv4}" if ipv4 else f"--ip6 {ipv6}"
    if not networks:
        raise InvalidArgument(f"{flag}: no network is named for this address; add --network")
    first, *others = networks
    if (ipv4 and first.ipv4_address) or (ipv6 and first.ipv6_address):
        raise InvalidArgument(f"{flag}: --network has an address for {first.target} too; leave one out")
    return replace(
        first, ipv4_address=ipv4 or first.ipv4_address, ipv6_address=ipv6 or first.ipv6_address
    ), *others


def _access_taken(spec: ServiceSpec, asked: ServiceSpec) -> str:
    """Return the flags for the access to its node that a task has, although the options have not `asked` for it."""
    own = needs_of(asked.task.container)
    flags = [flags_text([need]) for need in needs_of(spec.task.container) if need not in own]
    if predefined.kind_of(spec.task.networks) == predefined.HOST != predefined.kind_of(asked.task.networks):
        flags.append("--network host")
    return ", ".join(flags)


def _command(options: dict[str, Any], model: ServiceDetail | None) -> dict[str, Any]:
    """Return the options for the image, the entrypoint and the arguments."""
    words, entrypoint, found = options["words"], options["entrypoint"], dict[str, Any]()
    if model is None:
        if not words:
            raise InvalidArgument("the image is missing; name one, or a service with --like")
        found["image"], words = container.image(words[0]), words[1:]
    if entrypoint == ():  # no entrypoint, not even the image's
        if not words:
            raise InvalidArgument("--entrypoint '' leaves nothing to run; add a command")
        return found | {"entrypoint": words, "args": ()}
    return found | ({"args": words} if words or entrypoint else {})

"""Checks that everything exists that a stack uses and does not create.

These are external networks, volumes, secrets and configs, and the sources of bind mounts that the files write as
relative paths: those are paths of this machine, which nodes may not have.
"""

import os
from collections.abc import Iterator
from pathlib import Path

from cli.app import print_notes, print_warnings
from cli.chosen_nodes import choose_nodes
from cli.compose import LoadedStack, Problem, StackError
from covey import limits
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.stored_volumes import read_volumes
from covey.client.volume_owners import check_of_no_project
from covey.client.volumes import ask_nodes
from covey.derived.stack_volumes import missing_volume_text, stack_volumes
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.names import listed, node_name
from covey.model.networks import predefined
from covey.model.objects import Volume
from covey.model.specs import Mount, ServiceSpec, files_of
from covey.model.stacks import StackSpecs, stack_of
from covey.model.states import MountKind, ServiceModeKind
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import HostPaths
from covey.wording.text import enum_text

_NODES_AT_ONCE = 16  # most often the first ones have all paths


async def check_external(cluster: ClusterClient, specs: StackSpecs) -> None:
    """Raise `NotFound` with every external network, volume, secret and config that is missing, and how to create it.

    Managers would refuse each service that uses one. Also refuses a network that is not internal as the files say.
    """
    used = {reference.file for spec in specs.services for reference in files_of(spec)}
    used |= {spec.endpoint.route_login for spec in specs.services}
    files = [(kind, name) for kind, name in specs.external_files if name in used]
    volumes = [name for name in specs.external_volumes if "{{" not in name]
    if not (specs.external_networks or files or volumes):
        return
    networks = {item.spec.name: item.spec for item in await cluster.networks() if not item.pending_delete}
    kinds = {kind for kind, _ in files}
    present = {(kind, file.spec.name) for kind in kinds for file in await cluster.files(kind)}
    absent = [name for name in volumes if not any((await read_volumes(cluster, name)).all(Volume))]

    def missing() -> Iterator[str]:
        for name in specs.external_networks:
            if name not in networks and predefined.find(name) is None:
                yield f"network {name} is external and does not exist; create it: covey network create {name}"
        yield from map(missing_volume_text, absent)
        for kind, name in files:
            if (kind, name) not in present:
                noun = enum_text(kind)
                yield f"{noun} {name} is external and does not exist; create it: covey {noun} create {name} FILE"

    if problems := list(missing()):
        raise NotFound("\n".join(problems))
    for name in (each for each in specs.internal_networks if each in specs.external_networks):
        if not (networks[name].internal if name in networks else name == predefined.NONE):
            raise FailedPrecondition(
                f"network {name} is external and not internal, so `internal: true` would not hold; use one from "
                "`covey network create --internal`, or remove that key"
            )


async def check_own_volumes(host: Host, specs: StackSpecs) -> None:
    """Refuse volumes of `docker compose` that the files do not call external."""
    if wanted := stack_volumes(specs.services):
        async with connect(host) as cluster:
            await check_of_no_project(cluster, wanted)


def _binds(name: str, loaded: LoadedStack, specs: StackSpecs) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield the relative sources of the services that get tasks, each with its path in the files."""
    relative = set(loaded.relative_binds)
    for spec in specs.services:
        for mount in spec.task.container.mounts if spec.mode.replicas else ():
            if mount.source in relative and "{{" not in mount.source:
                yield mount.source, ("services", spec.name.removeprefix(f"{name}_"), "volumes", mount.target)


def written_folders(loaded: LoadedStack, spec: ServiceSpec) -> list[Mount]:
    """List the writable relative bind mounts of a service of one replica: a database may have its only copy there."""
    if spec.mode.kind is not ServiceModeKind.REPLICATED or spec.mode.replicas > 1 or spec.autoscale:
        return []
    mounts = spec.task.container.mounts
    return [each for each in mounts if each.source in loaded.relative_binds and not each.read_only]


def make_relative_binds(name: str, loaded: LoadedStack, specs: StackSpecs) -> None:
    """Make the missing folders on this machine, as Compose does."""
    for source, _ in _binds(name, loaded, specs):
        if source in loaded.problems.made_binds and not os.path.lexists(source):
            try:
                Path(source).mkdir(parents=True)
            except OSError as error:
                raise InvalidArgument(f"cannot make the folder {source}: {error.strerror}") from error
            print_notes([f"made the folder {source}, which a service mounts"])


async def check_relative_binds(host: Host, name: str, loaded: LoadedStack, specs: StackSpecs) -> None:
    """Raise `StackError` for sources that no node has. If some nodes cannot tell, only warn."""
    binds = list(_binds(name, loaded, specs))
    missing, silent = {source for source, _ in binds}, list[str]()
    if not missing:
        return
    async with choose_nodes(host, ()) as chosen:
        for at in range(0, len(chosen.nodes), _NODES_AT_ONCE):
            nodes = chosen.nodes[at : at + _NODES_AT_ONCE]
            request = NodeCallRequest(find_host_paths=HostPaths(paths=sorted(missing)))
            asked = await ask_nodes(chosen.channel, nodes, request, limits.volume_node_answer_s)
            missing -= {path for _, answer in asked.answers for path in answer.host_paths.paths}
            silent += (node_name(node) for node, _ in asked.problems)
            if not missing:
                return
    unless = f", except possibly an unreachable one ({listed(silent)})" if silent else ""
    in_use = await _mounted_folders(host, name)

    def remedy(path: tuple[str, ...]) -> str:
        if (folder := in_use.get((path[1], path[-1]))) and folder not in missing:
            return (
                f"the service has its files in {folder} now, so deploy from the same folder as before, or write that "
                "path in the file; a new folder would be empty"
            )
        return (
            "a deploy copies no files: create it on the nodes, or use a volume, configs, or COPY in the image"
        )

    problems = tuple(
        Problem(
            loaded.problems.place_of(path),
            ".".join(path[:-1]),
            f"no node has {source}{unless}; {remedy(path)}",
        )
        for source, path in binds
        if source in missing
    )
    if not silent:
        raise StackError(problems)
    print_warnings(map(str, problems))


async def _mounted_folders(host: Host, stack: str) -> dict[tuple[str, str], str]:
    """Return the sources of the bind mounts that the services of a stack have now, by key and target."""
    async with connect(host) as cluster:
        specs = [each.revision.spec for each in await cluster.services()]
    return {
        (spec.name.removeprefix(f"{stack}_"), mount.target): mount.source
        for spec in specs
        for mount in spec.task.container.mounts
        if stack_of(spec.labels) == stack and mount.kind is MountKind.BIND
    }

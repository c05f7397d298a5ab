"""Bind mounts that stack files write as relative paths. They are paths of this machine, which nodes may not have."""

import os
from collections.abc import Iterator
from pathlib import Path

from covey import limits
from covey.cli.app import print_notes, print_warnings
from covey.cli.chosen_nodes import choose_nodes
from covey.client.host import Host
from covey.client.volumes import ask_nodes
from covey.compose import LoadedStack, Problem, StackError
from covey.errors import InvalidArgument
from covey.model.names import listed, node_name
from covey.model.stacks import StackSpecs
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import HostPaths

_NODES_AT_ONCE = 16  # most often the first ones have all paths


def _binds(name: str, loaded: LoadedStack, specs: StackSpecs) -> Iterator[tuple[str, tuple[str, ...]]]:
    """Yield the relative sources of the services that get tasks, each with its path in the files."""
    relative = set(loaded.relative_binds)
    for spec in specs.services:
        for mount in spec.task.container.mounts if spec.mode.replicas else ():
            if mount.source in relative and "{{" not in mount.source:
                yield mount.source, ("services", spec.name.removeprefix(f"{name}_"), "volumes", mount.target)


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
    unless = f", unless one that could not be asked ({listed(silent)})" if silent else ""
    remedy = (
        "a deploy copies no files: create it on the nodes, or use a volume, configs, or COPY in the image"
    )
    problems = tuple(
        Problem(
            loaded.problems.place_of(path), ".".join(path[:-1]), f"no node has {source}{unless}; {remedy}"
        )
        for source, path in binds
        if source in missing
    )
    if not silent:
        raise StackError(problems)
    print_warnings(map(str, problems))

"""Looks at the data of services that no import copies: anonymous volumes, and the folders that they bind."""

from collections.abc import Sequence
from pathlib import PurePosixPath

from covey import limits
from covey.client.volumes import ask_nodes
from covey.errors import FailedPrecondition
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import HostPaths

from ..exported import MountedVolume, SwarmService
from ..start_rule import FolderFacts
from ..swarm_placement import is_system_path
from ..translation import host_paths
from .import_run import ImportRun
from .source_host import MissingFolderError


async def filled_anonymous_volumes(run: ImportRun, service: SwarmService) -> set[str]:
    """Return the targets of the anonymous volumes that have files, or may have had some."""
    return {each.target for each in service.volumes if each.anonymous and await _may_have_files(run, each)}


async def _may_have_files(run: ImportRun, mount: MountedVolume) -> bool:
    """The stop deletes such a volume, so the record keeps what was seen before."""
    blank = run.record.blank
    try:
        surveys = [
            await run.hosts[node].survey(each.path) for node, each in run.export.copies(mount.name).items()
        ]
    except MissingFolderError:
        return mount.name not in blank
    except FailedPrecondition:
        return True
    if any(each.files for each in surveys):
        blank.discard(mount.name)
    elif surveys:
        blank.add(mount.name)
    return bool(mount.nodes) and mount.name not in blank


async def bound_folders(
    run: ImportRun, service: SwarmService, spec: ServiceSpec, others: Sequence[ServiceSpec]
) -> list[FolderFacts]:
    """Describe the paths that a service binds, on the hosts of its tasks and on the nodes. `others` have run there."""
    if not (paths := host_paths(run.export, spec)):
        return []
    live = (run.swarm.services or {}).get(service.name, service)
    nodes = sorted({*service.nodes, *service.former_nodes, *live.nodes})
    plain = [each for each in paths if "{{" not in each]
    in_swarm = {
        path: {node: await _listing(run, node, path) for node in nodes}
        for path in plain
        if not is_system_path(path)
    }
    filled = [path for path, listings in in_swarm.items() if any(each != "" for each in listings.values())]
    request = NodeCallRequest(find_host_paths=HostPaths(paths=plain, listed=filled))
    most_s = limits.volume_node_answer_s + limits.folder_listing_timeout_s * bool(filled)
    asked = await ask_nodes(run.cluster.channel, run.nodes.values(), request, most_s)
    found = {node.id: answer.host_paths for node, answer in asked.answers}
    return [
        FolderFacts(
            path,
            in_swarm.get(path, {}),
            {id: each.listings.get(path) for id, each in found.items() if path in each.paths},
            [each.name for each in others if _writes_to(each, path)],
        )
        for path in paths
    ]


def _writes_to(spec: ServiceSpec, path: str) -> bool:
    mounts = (each for each in spec.task.container.mounts if not each.read_only)
    written = (
        each.source if each.kind is MountKind.BIND else each.volume_options.get("device", "")
        for each in mounts
    )
    return any(
        PurePosixPath(each).is_relative_to(path) or PurePosixPath(path).is_relative_to(each)
        for each in written
        if each.startswith("/") and not is_system_path(each)
    )


async def _listing(run: ImportRun, node: str, path: str) -> str | None:
    try:
        return (await run.hosts[node].survey(path)).listing if node in run.hosts else None
    except MissingFolderError:
        return ""
    except FailedPrecondition:  # the rule says that it is not known
        return None

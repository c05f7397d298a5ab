"""Looks at the data of services that no import copies: anonymous volumes, and the folders that they bind."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import PurePosixPath

from msgspec.structs import replace

from covey import limits
from covey.client.volumes import ask_nodes
from covey.errors import FailedPrecondition
from covey.model.specs import ServiceSpec
from covey.model.states import MountKind
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import HostPaths

from ..exported import MountedVolume, SwarmExport, SwarmService
from ..start_rule import FolderFacts
from ..swarm_placement import is_system_path, written_folders
from ..translation import host_paths
from .import_run import ImportRun
from .source_host import MissingFolderError, SourceHost


async def filled_anonymous_volumes(run: ImportRun, service: SwarmService) -> set[str]:
    """Return the targets of the anonymous volumes that have files, or may have had some."""
    runs = service.name in run.swarm.running
    return {
        each.target
        for each in service.volumes
        if each.anonymous and await _may_have_files(run, each, runs=runs)
    }


async def _may_have_files(run: ImportRun, mount: MountedVolume, *, runs: bool) -> bool:
    """Tell whether an anonymous volume has files, or had some. If its host cannot be read, the answer is yes.

    The stop deletes such a volume, so one that is gone counts as it was last seen. But if it is gone while the service
    still `runs`, the task has restarted with a new volume, about which nothing is known.
    """
    try:
        if (filled := await has_files(run.export, run.hosts, mount)) is not None:
            run.record.filled[mount.name] = filled
    except MissingFolderError:
        if runs:
            return True
    except FailedPrecondition:
        return True
    return bool(mount.nodes) and run.record.filled.get(mount.name, not mount.is_blank)


async def has_files(
    export: SwarmExport, hosts: Mapping[str, SourceHost], mount: MountedVolume
) -> bool | None:
    """Tell whether any copy of a volume has files; None if the export knows none."""
    surveys = [await hosts[node].survey(each.path) for node, each in export.copies(mount.name).items()]
    return any(each.files for each in surveys) if surveys else None


async def with_blank_volumes(export: SwarmExport) -> SwarmExport:
    """Note in an export which anonymous volumes are empty: their services may be stopped before any import."""
    hosts, services = {each.name: SourceHost(each) for each in export.nodes}, list[SwarmService]()
    for service in export.services:
        mounts = list(service.volumes)
        for index, mount in ((index, each) for index, each in enumerate(mounts) if each.anonymous):
            with suppress(FailedPrecondition):  # it needs root; without, the import checks later
                if (filled := await has_files(export, hosts, mount)) is not None:
                    mounts[index] = replace(mount, is_blank=not filled)
        services.append(replace(service, volumes=tuple(mounts)))
    return replace(export, services=tuple(services))


async def bound_folders(
    run: ImportRun, service: SwarmService, spec: ServiceSpec, others: Sequence[ServiceSpec]
) -> list[FolderFacts]:
    """Describe the paths that a service binds, on the swarm's hosts that had its tasks and on the cluster's nodes.

    `others` are the specs of the cluster's services that may have run, and so may have written to those paths.
    """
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
    timeout_s = limits.volume_node_answer_s + (limits.folder_listing_timeout_s if filled else 0)
    asked = await ask_nodes(run.cluster.channel, run.nodes.values(), request, timeout_s)
    roots = {each.data_root for each in run.export.nodes if each.data_root}
    found = {node.id: answer.host_paths for node, answer in asked.answers}
    return [
        FolderFacts(
            path,
            in_swarm.get(path, {}),
            {id: each.listings.get(path) for id, each in found.items() if path in each.paths},
            # The second set is of the swarm's services with files at this path on other hosts.
            writers=sorted(
                {each.name for each in others if _writes_to(each, path)}
                | {each.name for each in _other_writers(run, service, path) if not {*each.nodes} <= {*nodes}}
            ),
            writes=_writes_to(spec, path),
            is_in_docker_volumes=any(PurePosixPath(path).is_relative_to(f"{each}/volumes") for each in roots),
            swarm_writers={
                each.name: run.options.stack in ("", each.stack)
                for each in _other_writers(run, service, path)
                if each.name in run.swarm.running and not {*each.nodes}.isdisjoint(nodes)
            },
        )
        for path in paths
    ]


def _other_writers(run: ImportRun, service: SwarmService, path: str) -> list[SwarmService]:
    """List the swarm's other services that write to a path, or below it."""
    return [
        each
        for each in run.export.services
        if each.name != service.name
        and not is_system_path(path)
        and any(PurePosixPath(own).is_relative_to(path) for own in written_folders(run.export, each))
    ]


def _writes_to(spec: ServiceSpec, path: str) -> bool:
    """Tell whether a spec has a writable mount of this host path, or of a path above or below it."""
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
    """Return the listing of a path on a host of the swarm: empty if it is missing, None if it cannot be read."""
    try:
        return (await run.hosts[node].survey(path)).listing if node in run.hosts else None
    except MissingFolderError:
        return ""
    except FailedPrecondition:  # `start_rule` warns of that
        return None

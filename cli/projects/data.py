"""What `covey compose` asks for and says so that a project keeps its data. See `covey.model.project_data`."""

import secrets
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

import click
from msgspec.structs import replace

from cli.app import print_notes, print_warnings, run
from cli.deploy.prerequisites import written_folders
from cli.deploy.reading import ReadStack
from cli.terminal import is_terminal
from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.client.node_containers import NodeContainer, node_containers
from covey.client.views import ResolveImages, ServiceDetail, StackAction, StackStep
from covey.client.volumes import ask_nodes
from covey.errors import FailedPrecondition
from covey.model.names import listed, node_name
from covey.model.project_data import (
    FIRST_GENERATION,
    GENERATION_LABEL,
    can_keep_volumes,
    kept_volumes,
    with_label,
)
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackSpecs
from covey.model.volumes import FOLDERS_LABEL, folders_label
from covey.v1.containers_pb2 import ListContainers
from covey.v1.node_calls_pb2 import NodeCallRequest

_RULES_LABEL = ("covey.compose.rules", "2")
"""The stored services of projects have it. Without it, `up` would update them all, and so run each job again."""


class UnkeptFiles(NamedTuple):
    """A volume that still goes with the container of a running task. `task` is what `covey cp` calls it."""

    service: str
    task: str
    target: str


def with_data_kept(
    host: Host,
    read: ReadStack,
    specs: StackSpecs,
    resolve: ResolveImages,
    *,
    prunes: bool,
    recreates: bool,
    renews: bool,
    asks: bool,
) -> StackSpecs:
    """Return the specs to deploy. If that would lose the files of running tasks, say so first, and ask."""
    wanted = marked(host, read, specs, recreates=recreates, renews=renews)
    names = {each.name for each in specs.services}

    async def work() -> tuple[list[UnkeptFiles], set[str]]:
        async with connect(host) as cluster:
            unkept = await unkept_files(
                host, [e for e in await cluster.services() if e.service.name in names]
            )
            if recreates or not unkept:
                return unkept, names
            plan = await cluster.deploy_stack(read.name, wanted, resolve, prune=prunes, plan=True)
            return unkept, {step.name for step in plan.steps if step.replaces_tasks}

    unkept, replaced = run(work)
    print_warnings(
        f"{_describe(files)}. Ctrl-C, `stop`, `restart` and changed settings lose them. {_how_to_save(files)}"
        for files in _by_service([each for each in unkept if each.service not in replaced]).values()
    )
    confirm_loss([each for each in unkept if each.service in replaced], asks=asks)
    return wanted


def marked(host: Host, read: ReadStack, specs: StackSpecs, *, recreates: bool, renews: bool) -> StackSpecs:
    """Label services with the folders that tie them to their nodes, and ask for new anonymous volumes."""

    async def find_unnamed() -> set[str]:
        async with connect(host) as cluster:
            return {each.service.name for each in await cluster.services() if _lacks_names(each)}

    unnamed = run(find_unnamed) if recreates else set[str]()

    def mark(spec: ServiceSpec) -> ServiceSpec:
        spec = with_label(spec, *_RULES_LABEL)
        if not can_keep_volumes(spec):
            return spec
        spec = with_label(spec, FOLDERS_LABEL, folders_label(written_folders(read.loaded, spec)))
        if renews:
            return with_label(spec, GENERATION_LABEL, secrets.token_hex(4))
        if spec.name in unnamed:  # tasks that are replaced anyway get volumes that last
            return with_label(spec, GENERATION_LABEL, FIRST_GENERATION)
        return spec

    return replace(specs, services=tuple(map(mark, specs.services)))


def _lacks_names(detail: ServiceDetail) -> bool:
    spec = detail.revision.spec
    return can_keep_volumes(spec) and GENERATION_LABEL not in spec.labels


async def unkept_files(host: Host, services: Sequence[ServiceDetail]) -> list[UnkeptFiles]:
    """Find the anonymous volumes without names, as release 0.3.0 made them. Only nodes know those of images."""
    names = {each.service.id: each.service.name for each in services if _lacks_names(each)}
    if not names:
        return []
    async with open_manager(host) as channel:
        cluster = ClusterClient(channel)
        tasks = [task for id in names for task in await cluster.tasks(service_id=id)]
        live = {each.id: each for each in tasks if each.node_id and not each.status.state.terminal}
        nodes = [e for e in await cluster.nodes() if any(task.node_id == e.id for task in live.values())]
        asked = await ask_nodes(channel, nodes, NodeCallRequest(list_containers=ListContainers()))
    print_warnings(
        f"cannot tell whether tasks on {node_name(node)} have files that they would lose: {error}"
        for node, error in asked.problems
    )
    containers = node_containers(each for _, answer in asked.answers for each in answer.containers.containers)
    return sorted(
        UnkeptFiles(names[each.task.service_id], _as_typed(each), target)
        for each in containers
        if each.task.id in live
        for target in _anonymous(each)
    )


def _as_typed(container: NodeContainer) -> str:
    task = container.task
    return f"{container.revision.spec.name}.{task.slot}" if task.slot else task.id


def _anonymous(container: NodeContainer) -> list[str]:
    named = {each.target for each in container.revision.spec.task.container.mounts if each.source}
    return [
        e.target for e in container.mounts if e.kind == "volume" and not e.read_only and e.target not in named
    ]


def warn_before_replacing(host: Host, services: Sequence[ServiceDetail]) -> None:
    """Say which files the end of these services' tasks would lose, and ask."""
    confirm_loss(run(lambda: unkept_files(host, services)), asks=True)


def confirm_loss(unkept: Sequence[UnkeptFiles], *, asks: bool) -> None:
    """Warn that files are about to be lost. On a terminal, only a yes lets the command go on."""
    print_warnings(
        f"{_describe(files)}, and this command deletes them. {_how_to_save(files)}"
        for files in _by_service(unkept).values()
    )
    if unkept and asks and is_terminal(0) and not click.confirm("Continue and delete these files?", err=True):
        raise FailedPrecondition("no service was changed; save the files, and run the command again")


def _by_service(unkept: Sequence[UnkeptFiles]) -> Mapping[str, list[UnkeptFiles]]:
    return {each.service: [same for same in unkept if same.service == each.service] for each in unkept}


def _describe(files: Sequence[UnkeptFiles]) -> str:
    targets = listed(sorted({each.target for each in files}))
    return f"service {files[0].service} still has the files of {targets} in its containers, not in persistent volumes"


def _how_to_save(files: Sequence[UnkeptFiles]) -> str:
    return (
        f"To save them: `covey cp {files[0].task}:{files[0].target} FOLDER`, or for a "
        "database, make a dump. After `covey compose up -V`, the service has persistent volumes"
    )


def note_tied_services(host: Host, steps: Collection[StackStep]) -> None:
    """Say which of the created services stay on their nodes, though their files name no volume."""
    changed = {step.id for step in steps if step.action is StackAction.CREATE}

    async def work() -> list[ServiceSpec]:
        async with connect(host) as cluster:
            return [each.revision.spec for each in await cluster.services() if each.service.id in changed]

    print_notes(filter(None, map(tied_text, run(work) if changed else ())))


def tied_text(spec: ServiceSpec) -> str:
    """Say why a service of one replica stays on its node, and how to free it; empty if nothing ties it."""
    paths = sorted(kept_volumes(spec))
    if not paths or spec.mode.replicas != 1 or spec.mode.kind.everywhere:
        return ""
    return (
        f"{spec.name} stays on its node, which has its files in {listed(paths)}, and waits while the node is down; set "
        "`x-data-wait` to let it start elsewhere without them"
    )

"""Removes a project, and the volumes that it has made."""

from collections.abc import Collection, Sequence

import click
from click import echo

from cli.app import SomeFailedError, print_notes, print_warnings, run
from cli.chosen_nodes import choose_nodes
from cli.deploy.remove import remove_stack
from cli.terminal import is_terminal
from cli.undo import print_removal, undo_note
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.one_offs import OneOffs
from covey.client.views import ServiceDetail
from covey.client.volume_removal import RemovedFiles, remove_copies
from covey.client.volumes import NodeVolume
from covey.errors import FailedPrecondition, Unavailable
from covey.model.names import listed, node_name
from covey.model.placement.sidecars import has_owner_by_hand
from covey.model.stacks import StackMaker, maker_of, stack_of
from covey.model.updates.history import deployed_revision
from covey.protections import PROTECTIONS, set_by_hand
from covey.wording import text

from .order import dependents_first, stop_in_order
from .project import ComposeProject


def remove_project(project: ComposeProject, *, volumes: bool, asks: bool, take_over: bool) -> None:
    """Remove the stack of a project, clients first. If its `volumes` go too, it lists them first, and `asks`."""

    async def check() -> list[ServiceDetail]:
        async with connect(project.host) as cluster:
            await project.check_maker(cluster, take_over=take_over)
            return list((await project.present(cluster)).values())

    async def remove() -> bool:
        async with connect(project.host) as cluster:
            return await remove_stack(cluster, project.name, wait=True)

    doomed = list[NodeVolume]()
    confirm_lost_settings(project.host, run(check), asks=asks)
    if volumes:
        external = _external_volumes(project)
        doomed = run(lambda: _volumes_of(project.host, project.name, external, take_over=take_over))
        _confirm(doomed, asks=asks)
    stop_dependents(project.host, run(check))
    if not run(remove) and not doomed:
        print_notes([f"there is nothing to remove: no stack is called {project.name!r}"])
    if doomed:
        with undo_note() as trashed:
            run(lambda: _remove_volumes(project.host, doomed, trashed))


def confirm_lost_settings(host: Host, services: Sequence[ServiceDetail], *, asks: bool) -> None:
    """Name the protections that were set by hand, which the next `up` would lack. If it `asks`, only a yes goes on."""
    if not (lost := run(lambda: _set_by_hand(host, services))):
        return
    print_warnings(lost)
    if asks and not (is_terminal(0) and click.confirm("Remove the services all the same?", err=True)):
        raise FailedPrecondition(
            "nothing was removed; put these settings into the files and run `covey compose up`, use `covey compose "
            "stop`, or add --yes to lose them"
        )


async def _set_by_hand(host: Host, services: Sequence[ServiceDetail]) -> list[str]:
    found = list[str]()
    async with connect(host) as cluster:
        for detail in services:
            revision, spec = detail.revision, detail.revision.spec
            if spec.one_off is not None or not (
                spec.task.network_of or any(e.is_set(spec) for e in PROTECTIONS)
            ):
                continue
            history = {each.number: each for each in await cluster.revisions(detail.service.id)}
            lost = [f"its {e.noun}" for e in set_by_hand(revision, deployed_revision(history.values()))]
            lost += [f"the network of {spec.task.network_of}"] if has_owner_by_hand(revision, history) else []
            if lost:
                found.append(
                    f"the next `up` would start {spec.name} without what was set by hand: {', '.join(lost)}"
                )
    return found


def stop_dependents(host: Host, services: Sequence[ServiceDetail]) -> None:
    """Stop the services that need others while they end. One that does not end must not prevent the removal."""
    try:
        stop_in_order(host, dependents_first(services)[:-1])
    except FailedPrecondition as error:
        print_warnings([str(error)])


def _external_volumes(project: ComposeProject) -> set[str]:
    """Return the volumes that the files call external. The project may have made one before they said so."""
    if not project.project.files:
        return set()
    return {each.name for each in project.load().stack.volumes.values() if each.external}


async def _volumes_of(
    host: Host, stack: str, external: Collection[str], *, take_over: bool
) -> list[NodeVolume]:
    """Find the volumes that the project has made. Refuses if a node that may have one does not answer."""
    async with choose_nodes(host, ()) as chosen:
        copies = await chosen.copies()
    found = [each for each in copies.volumes if each.name not in external]
    own = [each for each in found if stack_of(each.labels) == stack]
    names = {each.name for each in own}
    of_runs = await _anonymous_volumes_of_runs(host, stack) - names
    for each in found:
        if each.unreachable and (each.name in names or each.name.startswith(f"{stack}_")):
            raise FailedPrecondition(
                f"volume {each.name} is on node {each.node}, which does not answer; bring it back or remove it, or "
                "leave out -v. Nothing was changed"
            )
    print_notes(
        f"the volumes of {node_name(node)} were not removed: {error}"
        for node, error in copies.answers.problems
    )
    foreign = [each for each in own if maker_of(each.labels) is StackMaker.STACK and not take_over]
    if foreign:
        kept = listed([f"{each.name} on {each.node}" for each in foreign])
        print_notes(
            [f"objects that `covey compose` did not create are kept, unless you add --take-over: {kept}"]
        )
    own += [each for each in found if each.name in of_runs and not each.unreachable]
    return [each for each in own if each not in foreign]


async def _anonymous_volumes_of_runs(host: Host, stack: str) -> set[str]:
    """Name the anonymous volumes of the project's one-off tasks, which lack its label."""
    names = set[str]()
    async with connect(host) as cluster:
        for each in await cluster.services():
            spec = each.revision.spec
            if spec.one_off is None or stack_of(spec.labels) != stack:
                continue
            try:
                if container := await OneOffs(cluster).container(each.service.id):
                    names.update(mount.name for mount in container.mounts if mount.anonymous)
            except Unavailable as error:
                print_notes([f"the anonymous volumes of {spec.name} were not removed: {error}"])
    return names


def _confirm(volumes: Sequence[NodeVolume], *, asks: bool) -> None:
    """List the volumes, and ask. Without a yes, the command ends before anything is removed."""
    if not volumes:
        return
    echo(text.table(("VOLUME", "NODE"), [(each.name, each.node) for each in volumes]), err=True)
    try:
        if not asks or click.confirm("Remove the project, and these volumes with their files?", err=True):
            return
    except click.Abort:
        if is_terminal(0):
            raise
        echo(err=True)
    raise FailedPrecondition(
        "nothing was removed; leave out -v to keep the volumes, or add --yes to skip the confirmation"
    )


async def _remove_volumes(host: Host, volumes: Sequence[NodeVolume], trashed: list[RemovedFiles]) -> None:
    async with choose_nodes(host, ()) as chosen:
        done = await remove_copies(
            chosen, volumes, lambda part: print_removal(part, trashed, "Removing volume ")
        )
    if done.errors:
        raise SomeFailedError

"""`covey volume backup`, `restore` and `revert`. The last two also say what that means for the slots of the volume."""

import asyncio
import os
import sys
import time
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import click
from click import echo

from covey import limits
from covey.cli.app import print_notes, print_warnings, run
from covey.cli.chosen_nodes import ChosenNodes, checked, choose_nodes
from covey.cli.options import example
from covey.cli.output_file import output_file
from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.node_calls import call_node
from covey.client.volumes import NodeVolume, SetAsideCopy, volume_from
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument, NotFound, Unavailable
from covey.feature_level import SET_ASIDE
from covey.io.file_pieces import read_pieces
from covey.io.waiting import Poll
from covey.model.missing_data import awaited_data
from covey.model.names import listed, node_name
from covey.model.objects import Node, Task
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.v1.volumes_pb2 import BackUpVolume, RestoreVolume, RevertVolume, VolumeList
from covey.wording.volume_copies import VolumeCopies, claimants
from covey.wording.volumes import not_kept_warnings, set_aside_notes, set_aside_text, where

on_node = click.option(
    "--node", default="", metavar="NODE", help="Node of the volume. [default: the node whose copy tasks use]"
)
despite_tasks = click.option(
    "-f",
    "--force",
    is_flag=True,
    help="Proceed even if tasks use the volume. They see its files change at once.",
)
without_keeping = click.option(
    "--no-keep",
    is_flag=True,
    help="Delete the replaced files instead of moving them to the trash.",
)

TAKEOVER_WAIT_S = 10.0  # for the node to report the restore, and the leader to give it a task that waits
TAKEOVER_POLL_S = 0.2


@click.command(
    epilog=example(
        "covey volume backup data -o data.tar",
        "covey volume backup --node w1 data | gzip > data.tar.gz",
    )
)
@click.argument("name", metavar="VOLUME")
@click.option(
    "-o", "--output", type=click.Path(path_type=Path), help="File for the archive. [default: standard output]"
)
@on_node
@click.pass_obj
def backup(host: Host, name: str, output: Path | None, node: str) -> None:
    """Write the files of a volume to a tar archive.

    An existing file is replaced, but only once the archive is complete. Tasks can use the volume meanwhile; for a
    consistent archive, stop them, or use the application's own backup tool.
    """
    if output is None and sys.stdout.isatty():
        raise click.UsageError("standard output is a terminal; use -o FILE, or a pipe")

    async def work() -> None:
        async with choose_nodes(host, [node] if node else []) as chosen:
            _, found = await _find(chosen, name)
            if found is None:
                raise NotFound(f"there is no volume {name}; `covey volume ls` lists all volumes")
            if found.used_by:
                print_notes([f"{listed(found.used_by)} may change files during the backup"])
            request = NodeCallRequest(node_id=found.node_id, back_up_volume=BackUpVolume(name=name))
            async with call_node(chosen.channel, request) as call:
                with output_file(output) as file:
                    async for response in call.responses:
                        await asyncio.to_thread(file.write, response.data)

    run(work)


@click.command(
    epilog=example(
        "covey volume restore data data.tar",
        "covey volume backup --node w1 data | covey volume restore --node w2 data",
    )
)
@click.argument("name", metavar="VOLUME")
@click.argument("file", required=False, type=click.Path(path_type=Path))
@despite_tasks
@without_keeping
@on_node
@click.pass_obj
def restore(host: Host, name: str, file: Path | None, force: bool, no_keep: bool, node: str) -> None:
    """Replace all files of a volume by those of a tar archive: FILE, or standard input.

    The volume is created if it does not exist. Its files are replaced only after the whole archive is received. A
    truncated or damaged archive is refused. It may be compressed with gzip, bzip2, xz or zstd.

    Its previous files are set aside, unless it has options: `covey volume revert` brings them back.
    """
    if file is None and sys.stdin.isatty():
        raise click.UsageError("standard input is a terminal; name a file, or use a pipe")

    async def work() -> None:
        with _read(file) as fd:
            async with choose_nodes(host, [node] if node else []) as chosen:
                copies, found = await _find(chosen, name)
                target = restore_target(chosen, name, found)
                if found is not None and not no_keep:
                    print_warnings(not_kept_warnings(found, target))
                wanted = RestoreVolume(name=name, force=force, no_keep=no_keep, bytes=os.fstat(fd).st_size)
                request = NodeCallRequest(node_id=target.id, restore_volume=wanted)
                async with call_node(chosen.channel, request) as call:
                    restored = (await call.upload(read_pieces(fd, limits.node_call_data_bytes))).volumes
                await tell_outcome(chosen, copies, target, restored, force=force)

    run(work)


@click.command(epilog=example("covey volume revert data", "covey volume revert --node w1 --oldest data"))
@click.argument("name", metavar="VOLUME")
@click.option(
    "--oldest", is_flag=True, help="If there are several copies, use the one that was set aside first."
)
@click.option(
    "--newest", is_flag=True, help="If there are several copies, use the one that was set aside last."
)
@despite_tasks
@without_keeping
@on_node
@click.pass_obj
def revert(host: Host, name: str, oldest: bool, newest: bool, force: bool, no_keep: bool, node: str) -> None:
    """Undo a restore: bring back the files that it has set aside.

    The files that the volume has now are set aside in turn. Nothing is copied. `covey volume ls` shows what is set aside.
    """
    if oldest and newest:
        raise click.UsageError("--oldest and --newest cannot be combined; choose one")

    async def work() -> None:
        async with choose_nodes(host, [node] if node else []) as chosen:
            copies, found = await _find(chosen, name)
            if found is None:
                raise NotFound(f"there is no volume {name}; `covey volume ls` lists all volumes")
            target = restore_target(chosen, name, found)
            copy = choose_set_aside(copies, found, target, oldest=oldest, newest=newest)
            print_warnings([] if no_keep else not_kept_warnings(found, target))
            wanted = RevertVolume(name=name, set_aside_id=int(copy.id), force=force, no_keep=no_keep)
            async with call_node(
                chosen.channel, NodeCallRequest(node_id=target.id, revert_volume=wanted)
            ) as call:
                response = await anext(call.responses, None)
            if response is None:
                raise Unavailable("the node closed the connection without a response; see `covey volume ls`")
            await tell_outcome(chosen, copies, target, response.volumes, force=force)

    run(work)


def choose_set_aside(
    copies: VolumeCopies, found: NodeVolume, node: Node, *, oldest: bool, newest: bool
) -> SetAsideCopy:
    """Choose the files to bring back to the volume `found`. Raises an error if there are none, or it is not clear."""
    name, aside = found.name, list(found.set_aside)
    if node.description.feature_level < SET_ASIDE.level:
        raise FailedPrecondition(
            f"node {found.node} runs an earlier release, which does not keep replaced files; "
            f"restore a backup of volume {name}"
        )
    if not aside:
        others = [each.node for each in copies.named(name) if each.set_aside]
        remedy = (
            f"there are some on {listed(others)}: choose with --node"
            if others
            else "see `covey trash ls`, or restore a backup of it"
        )
        raise NotFound(f"no files of volume {name} are set aside on node {found.node}; {remedy}")
    if len(aside) > 1 and not (oldest or newest):
        first, last = (set_aside_text(each, time.time_ns()) for each in (aside[0], aside[-1]))
        raise FailedPrecondition(
            f"volume {name} has {len(aside)} copies; choose --oldest, set aside {first}, or --newest, set aside {last}"
            + ("; for the others, see `covey trash ls`" if len(aside) > 2 else "")
        )
    return aside[0] if oldest else aside[-1]


@contextmanager
def _read(path: Path | None) -> Iterator[int]:
    if path is None:
        yield sys.stdin.fileno()
        return
    try:
        with path.open("rb") as file:
            yield file.fileno()
    except OSError as error:
        raise InvalidArgument(f"cannot read {path}: {error.strerror or error}") from error


async def _find(chosen: ChosenNodes, name: str) -> tuple[VolumeCopies, NodeVolume | None]:
    """Find the copies of a volume, and the one that counts. Raises an error if that is not clear."""
    copies = await chosen.copies(name)
    found, all_copies = copies.current(name), copies.named(name)
    checked(copies.answers)
    known = {each.node_id for each in all_copies}
    print_warnings(
        f"cannot check whether {node_name(node)} also has the volume: {error}"
        for node, error in copies.answers.problems
        if node.id not in known
    )
    if found is not None and len(all_copies) > 1:
        print_notes([f"{len(all_copies)} nodes have a volume {name}; this is the one on {where(found)}"])
    return copies, found


def restore_target(chosen: ChosenNodes, name: str, found: NodeVolume | None) -> Node:
    """Choose the node for a restore of the volume `found`. Refuses a volume that is being moved."""
    if found is None:
        if len(chosen.nodes) > 1:
            raise NotFound(f"no node has a volume {name}; use --node to choose where to create it")
        return chosen.nodes[0]
    if found.moving_to:
        raise FailedPrecondition(
            f"volume {name} is being moved to node {found.moving_to}; restore it afterwards"
        )
    return next(node for node in chosen.nodes if node.id == found.node_id)


async def tell_outcome(
    chosen: ChosenNodes, before: VolumeCopies, node: Node, answer: VolumeList, *, force: bool
) -> None:
    """Print the name of a restored volume, how to undo the restore, and what it means for tasks."""
    now = volume_from(answer.volumes[0], node)
    echo(now.name)
    earlier = next((each for each in before.named(now.name) if each.node_id == node.id), None)
    print_notes(set_aside_notes(earlier, now))
    print_warnings(answer.warnings)
    try:
        print_notes(await restore_notes(ClusterClient(chosen.channel), before, now.name, node))
    except CoveyError as error:
        print_warnings([f"the volume is restored, but it is not known whether tasks use it: {error}"])
    if force and now.used_by:  # without it, they came after the restore
        print_notes(
            [
                f"{listed(now.used_by)} may still be using the old files; `covey service restart` replaces tasks"
            ]
        )


async def restore_notes(cluster: ClusterClient, before: VolumeCopies, name: str, node: Node) -> list[str]:
    """Say whether a task that waited starts on the node of a restored volume, or else how to switch to it."""
    claimed = [each for each in before.locations or () if each.name == name and each.claims]
    if not claimed or any(each.node_id == node.id for each in claimed):
        return []
    slots = {slot for each in claimed for slot in claimants(each)}
    services = {each.service.id: each.service.name for each in await cluster.services()}
    services = {id: each for id, each in services.items() if any(s.startswith(f"{each}.") for s in slots)}
    if not services:
        return []
    poll = Poll(TAKEOVER_POLL_S, TAKEOVER_WAIT_S)
    while True:
        tasks = [
            (slot, task)
            for id, service in services.items()
            for task in await cluster.tasks(service_id=id)
            if (slot := f"{service}.{task.slot}") in slots and task.desired_state.wants_up
        ]
        if arrived := [slot for slot, task in tasks if task.node_id == node.id]:
            return [f"{listed(arrived)} starts on node {node_name(node)} now, with the restored files"]
        waiting = [slot for slot, task in tasks if _waits(task)]
        if not waiting or not await poll.again():
            return [_switch_text(waiting, slots, name, node_name(node))]


def _waits(task: Task) -> bool:
    return not task.node_id or awaited_data(task) is not None


def _switch_text(waiting: Sequence[str], slots: Collection[str], name: str, node: str) -> str:
    switch = f"to switch to the restored copy: covey volume use {name} --node {node}"
    if waiting:
        service = waiting[0].rpartition(".")[0]
        return f"{listed(waiting)} is still waiting; `covey service why {service}` shows why; {switch}"
    return f"the active data of {listed(sorted(slots))} is still the copy on another node; {switch}"

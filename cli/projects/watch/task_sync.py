"""Keeps the files of a service's tasks up to date."""

import asyncio
from collections import defaultdict
from contextlib import aclosing, suppress

from click import echo

from cli.app import print_error, print_warnings
from cli.compose.stack import ComposeWatchCommand
from covey import limits
from covey.archives.packing import pack_listed
from covey.client.archives import archive_pieces
from covey.client.cluster import ClusterClient
from covey.client.node_calls import call_node
from covey.errors import CoveyError, FailedPrecondition, Refused
from covey.io.waiting import Broadcast, within
from covey.model.names import listed, place_name
from covey.model.objects import Task
from covey.model.states import TaskState
from covey.v1.archives_pb2 import WriteArchive
from covey.v1.exec_pb2 import Exec
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.channel import Channel

from .changes import ServiceChanges, Sync

_POLL_S = 1.0  # for new tasks, and to try again what has failed
_TIMEOUT_S = 600.0  # for one sync of one task, with its commands
_REFUSALS_MAX = 10  # then the other files of that sync are not tried


class TaskSync:
    """Sends each task of the service `name` the changes that it lacks. A slow or lost node delays only its own tasks."""

    def __init__(
        self, channel: Channel, name: str, key: str, changes: ServiceChanges, changed: Broadcast
    ) -> None:
        self._channel, self._cluster = channel, ClusterClient(channel)
        self._name, self._key = name, key
        self._changes, self._changed = changes, changed
        self._versions = dict[str, int]()  # of the tasks that have a container, by id
        self._locks = defaultdict[str, asyncio.Lock](asyncio.Lock)
        self._names = dict[str, str]()
        self._errors = dict[str, str]()  # the last one of each task, and of the service
        self._has_looked = False

    async def run(self) -> None:
        """Follow the changes and the tasks, until cancelled."""
        async with asyncio.TaskGroup() as group:
            while True:
                changed = self._changed.next
                try:
                    known = set(self._versions)
                    for task in await self._running(known):
                        has_started = task.id in known or task.status.state is TaskState.RUNNING
                        if (
                            self._versions[task.id] < self._changes.version
                            and not self._locks[task.id].locked()
                        ):
                            group.create_task(self._catch_up(task.id, has_started=has_started))
                    self._errors.pop("", None)
                except CoveyError as error:
                    self._report("", f"cannot find the tasks of {self._key}: {error}")
                await within(_POLL_S, changed.wait())

    async def before_start(self, task_id: str) -> None:
        """Give all changes to a task that waits for its start."""
        self._versions.setdefault(task_id, 0)
        await self._catch_up(task_id, has_started=False)

    async def _running(self, known: set[str]) -> list[Task]:
        """Return the tasks that have a container and shall go on. Says which have failed, or have started too early."""
        detail = await self._cluster.get_service(self._name)
        tasks = {each.id: each for each in await self._cluster.tasks(service_id=detail.service.id)}
        mode = detail.revision.spec.mode.kind
        self._names = {id: f"{self._key}.{place_name(mode, each)}" for id, each in tasks.items()}
        for id in known:
            if (task := tasks.get(id)) is None or task.status.state.terminal:
                del self._versions[id]
                self._locks.pop(id, None)
                self._errors.pop(id, None)
                if task and task.status.state is TaskState.FAILED:
                    print_warnings([f"{self._names[id]} has failed: {task.status.err}"])
        running = [each for each in tasks.values() if _shall_run(each)]
        for task in running:
            if task.id not in self._versions and task.status.state >= TaskState.STARTING:
                self._versions[task.id] = 0
                if self._changes.version and self._has_looked and task.status.state is TaskState.RUNNING:
                    print_warnings(
                        [f"{self._names[task.id]} has started before it received the changed files"]
                    )
        self._has_looked = True
        return [each for each in running if each.id in self._versions]

    async def _catch_up(self, task_id: str, *, has_started: bool) -> None:
        async with self._locks[task_id]:
            while self._versions.get(task_id, version := self._changes.version) < version:
                sync = self._changes.since(self._versions[task_id])
                try:
                    async with asyncio.timeout(_TIMEOUT_S):
                        await self._apply(task_id, sync, has_started)
                except TimeoutError:
                    self._report(
                        task_id, f"the sync of {self._shown(task_id)} timed out after {_TIMEOUT_S:g} s"
                    )
                except CoveyError as error:
                    await self._report_unless_ended(task_id, f"{error}; trying again")
                    return
                if task_id in self._versions:
                    self._versions[task_id] = version

    async def _apply(self, task_id: str, sync: Sync, has_started: bool) -> None:
        """Report what is refused, as trying again would not help. Other errors are raised."""
        try:
            if sync.removed or sync.written:
                await self._write(task_id, sync)
                echo(f"Synced {self._shown(task_id)}: {_summary(sync)}", err=True)
        except Refused:
            await self._write_singly(task_id, sync)
            return
        self._errors.pop(task_id, None)
        for command in sync.commands if has_started else ():
            try:
                await self._run(task_id, command)
            except Refused as error:
                await self._report_unless_ended(task_id, str(error))

    async def _write_singly(self, task_id: str, sync: Sync) -> None:
        """Write path by path, so that one which is refused does not keep the others out."""
        refusals, parts = 0, sync.parts()
        while parts and refusals < _REFUSALS_MAX:
            try:
                await self._write(task_id, parts.pop(0))
            except Refused as error:
                refusals += 1
                self._errors.pop(task_id, None)
                await self._report_unless_ended(task_id, str(error))
        if parts:
            await self._report_unless_ended(task_id, f"{len(parts)} more paths were not tried")

    async def _write(self, task_id: str, sync: Sync) -> None:
        asked = WriteArchive(path="/", keep_kinds=True, inherit_owners=True, remove=sync.removed)
        async with (
            aclosing(
                archive_pieces(pack_listed((path, target[1:]) for path, target in sync.written))
            ) as data,
            call_node(self._channel, NodeCallRequest(task_id=task_id, write_archive=asked)) as call,
        ):
            await call.upload(data, limits.archive_message_bytes)

    async def _run(self, task_id: str, command: ComposeWatchCommand) -> None:
        asked = Exec(
            argv=command.command,
            env=[f"{name}={value}" for name, value in command.environment.items()],
            user=command.user,
            workdir=command.working_dir,
            keeps_background=True,
        )
        async with call_node(self._channel, NodeCallRequest(task_id=task_id, exec=asked)) as call:
            async for response in call.responses:
                echo(response.data or response.error_data, nl=False, err=True)
                if response.HasField("exited") and (response.exited.code or response.exited.reason):
                    how = response.exited.reason or f"exit code {response.exited.code}"
                    raise FailedPrecondition(f"`{' '.join(command.command)}` ended with {how}")

    async def _report_unless_ended(self, task_id: str, problem: str) -> None:
        """Report a failed sync, unless the task is just being replaced: the next one gets the files."""
        with suppress(CoveyError):  # then it is reported
            tasks = await self._cluster.tasks(
                service_id=(await self._cluster.get_service(self._name)).service.id
            )
            if not any(each.id == task_id and _shall_run(each) for each in tasks):
                return
        self._report(task_id, f"the sync of {self._shown(task_id)} failed: {problem}")

    def _report(self, task_id: str, message: str) -> None:
        if self._errors.get(task_id) != message:
            self._errors[task_id] = message
            print_error(message)

    def _shown(self, task_id: str) -> str:
        return self._names.get(task_id, f"a new task of {self._key}")


def _shall_run(task: Task) -> bool:
    return task.desired_state.wants_up and not task.status.state.terminal


def _summary(sync: Sync) -> str:
    written = listed([target for _, target in sync.written], 3)
    removed = f"removed {listed(sync.removed, 3)}" if sync.removed else ""
    return "; ".join(filter(None, (written, removed)))

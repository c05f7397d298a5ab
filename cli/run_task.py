"""Runs a one-off task for the person at this terminal: for `covey run`, `covey start` and `covey compose run`."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, nullcontext, suppress
from dataclasses import dataclass

import click
from msgspec.structs import replace

from covey import limits
from covey.client.cluster import connect
from covey.client.host import Host
from covey.client.one_offs import NotStarted, OneOffs
from covey.errors import CoveyError, FailedPrecondition, NotFound, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.objects import Task
from covey.model.one_offs import NOT_RUN, as_one_off, exit_code_of, why_ended
from covey.model.reasons import TaskReason
from covey.model.services.timeline import Stage
from covey.model.specs import RestartPolicy, ServiceSpec
from covey.model.states import TaskState
from covey.v1.exec_pb2 import Exited

from . import terminal
from .app import INTERRUPTED, print_error, print_notes, print_warnings, run
from .conversation import converse

ATTACH_AGAIN_S = 0.5
PULL_NOTICE_S = 2.0  # after which people are told that the image is being pulled


def run_one_off(
    host: Host,
    spec: ServiceSpec,
    *,
    detach: bool = False,
    interactive: bool = False,
    tty: bool = False,
    auto_remove: bool = False,
    restart: RestartPolicy | None = None,
    resolve_image: bool = True,
    like_service_id: str = "",
    quiet: bool = False,
) -> int:
    """Run the container of an ordinary spec once. Prints its errors, and returns the exit code."""
    container = replace(
        spec.task.container, tty=tty, open_stdin=interactive, stdin_once=interactive and not detach
    )
    spec = as_one_off(
        replace(spec, task=replace(spec.task, container=container)), auto_remove=auto_remove, restart=restart
    )
    check_terminal(spec, stdin=interactive and not detach)

    async def work() -> int:
        async with connect(host) as cluster:
            runs = OneOffs(cluster)
            made = await runs.create(
                spec, resolve_image=resolve_image, held=auto_remove, like_service_id=like_service_id
            )
            print_warnings(made.warnings)
            started = TaskRun(runs, spec, made.service_id, made.task_id, is_new=True, quiet=quiet)
            if not detach:
                return await started.attached(stdin=interactive)
            await started.detached()
            click.echo(made.service_id)
            return 0

    return with_exit_code(work)


def check_terminal(spec: ServiceSpec, *, stdin: bool) -> None:
    """Refuse to pass a file or a pipe on to a terminal, which would echo it, and never see its end."""
    if spec.task.container.tty and stdin and not terminal.is_terminal(0):
        raise click.UsageError("-t needs a terminal, but stdin is not a terminal; use -i alone")


def with_exit_code(work: Callable[[], Awaitable[int]]) -> int:
    """Run API calls that return the exit code of a container's command. Covey's own errors are 125, as in Docker."""
    try:
        return run(work)
    except CoveyError as error:
        print_error(error)
        return error.code if isinstance(error, NotStarted) else NOT_RUN


async def talk_to(
    runs: OneOffs,
    spec: ServiceSpec,
    task_id: str,
    *,
    stdin: bool,
    on_attached: Callable[[], Awaitable[None]] | None = None,
) -> Exited | None:
    """Connect our streams to those of a task, until it has ended. None: a signal has ended this before."""
    tty = spec.task.container.tty
    async with runs.attach(task_id, stdin=stdin, terminal=terminal.terminal_size() if tty else None) as call:
        if on_attached is not None:
            await on_attached()
        with terminal.raw_terminal() if tty and stdin else nullcontext():
            return await converse(call, stdin=stdin, tty=tty, first_process=True)


@dataclass(slots=True)
class TaskRun:
    """Takes a task that is being prepared to its start, or to its end.

    If it `is_new` and cannot be prepared, it is removed, so that the same command can be tried again.
    """

    runs: OneOffs
    spec: ServiceSpec
    service_id: str
    task_id: str
    is_new: bool = False
    quiet: bool = False
    _prepared: bool = False
    _started: bool = False
    _released: bool = False
    _last: Task | None = None

    @property
    def _auto_remove(self) -> bool:
        return self.spec.one_off is not None and self.spec.one_off.auto_remove

    async def detached(self) -> None:
        """Start it, and wait until its command runs."""
        async with self._prepared_task():
            await self.runs.start(self.task_id)
            await self.runs.wait_started(self.service_id, self.task_id, self._note)
            if self._auto_remove:
                await self.runs.release(self.service_id)
                self._released = True

    async def attached(self, *, stdin: bool) -> int:
        """Start it with our streams; returns its exit code."""
        async with self._prepared_task():
            ending = asyncio.create_task(self._wait_ended())
            try:
                return await self._follow(ending, stdin=stdin)
            finally:
                await cancel_and_wait(ending)

    @asynccontextmanager
    async def _prepared_task(self) -> AsyncIterator[None]:
        """Wait for the container, and hold its lease. Afterwards, remove what is not to stay."""
        try:
            async with self.runs.holding(self.service_id) if self._auto_remove else nullcontext():
                await self._wait_prepared()
                self._prepared = True
                yield
        finally:
            if (self._auto_remove and not self._released) or (self.is_new and not self._prepared):
                await self._remove()

    def _note(self, task: Task) -> None:
        """Say what the task waits for on its node."""
        is_new = self._last is None or self._last.status.err != task.status.err
        if task.node_id and task.status.err and is_new and not self.quiet:
            print_notes([task.status.err])
        self._last = task

    async def _wait_ended(self) -> Task | None:
        try:
            await self.runs.wait_started(self.service_id, self.task_id, self._note)
        except NotStarted:  # for other causes, the way in which it has ended tells more
            if self._last is not None and self._last.status.reason == TaskReason.AWAITS_SERVER:
                raise
        return await self.runs.wait_ended(self.service_id, self.task_id)

    async def _wait_prepared(self) -> None:
        waiting = asyncio.ensure_future(self.runs.wait_prepared(self.service_id, self.task_id, self._note))
        try:
            await asyncio.wait([waiting], timeout=PULL_NOTICE_S)
            if not (waiting.done() or self.quiet) and _pulls(self._last):
                click.echo(f"Pulling {self.spec.task.container.image}", err=True)
            await waiting
        finally:
            waiting.cancel()

    async def _remove(self) -> None:
        try:
            with suppress(NotFound):
                await self.runs.remove(
                    self.service_id, force=self._auto_remove, volumes=not self._auto_remove
                )
        except CoveyError as error:
            later = f"the managers remove it within {limits.one_off_lease_ms // 1000} s once they work again"
            remedy = later if self._auto_remove else f"use `covey rm {self.spec.name}`"
            print_warnings([f"{self.spec.name} was not removed: {error}; {remedy}"])

    async def _follow(self, ending: "asyncio.Task[Task | None]", *, stdin: bool) -> int:
        """Stay attached until the task has ended. It outlives its agent and the managers, so attach again after those."""
        lost = False
        while not ending.done() or not self._started:
            try:
                exited = await talk_to(
                    self.runs, self.spec, self.task_id, stdin=stdin, on_attached=self._start
                )
            except (Unavailable, FailedPrecondition, NotFound):
                if not self._started:
                    raise
                container, lost = self.spec.task.container, True
                stdin = stdin and (container.tty or not container.stdin_once)  # else it is closed now
                await asyncio.wait([ending], timeout=ATTACH_AGAIN_S)
                continue
            if exited is None:
                return INTERRUPTED
            if exited.HasField("code"):
                await _noted(ending)
                if ending.done() and isinstance(error := ending.exception(), NotStarted):
                    raise error
                return self._outcome(exited.code, exited.reason, lost)
            break
        task = await ending
        if task is None:
            raise FailedPrecondition(f"{self.spec.name} was removed before its exit code was known")
        if task.status.exit_code is None:
            raise NotStarted(f"{self.spec.name} has no exit code: {why_ended(task)}", exit_code_of(task))
        return self._outcome(task.status.exit_code, why_ended(task), lost)

    async def _start(self) -> None:
        if not self._started:
            await self.runs.start(self.task_id)
            self._started = True

    def _outcome(self, code: int, reason: str, lost: bool) -> int:
        """Return our exit code. A script must not take a dump with a gap for a good one."""
        if reason:
            print_error(reason)
        if not lost:
            return code
        container = self.spec.task.container
        cut = ", and its input may have been cut off" if container.stdin_once and not container.tty else ""
        print_error(
            f"{self.spec.name} exited with code {code}, but the connection to it was lost meanwhile, so some of its "
            f"output may be missing{cut}; it was not started again"
        )
        return code or (0 if container.tty else NOT_RUN)


async def _noted(ending: "asyncio.Task[Task | None]") -> None:
    """Give the managers time to learn of an end, so that the next command finds the task ended."""
    await asyncio.wait([ending], timeout=limits.failover_timeout_s)


def _pulls(task: Task | None) -> bool:
    return (
        task is not None
        and task.status.state is TaskState.PREPARING
        and Stage.IMAGE not in task.timeline.reached_ms
    )

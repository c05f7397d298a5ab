"""Waits for the end of a container and finds out its exit code, also for containers that a previous agent started.

The kernel tells when it ends: a pidfd of its first process becomes readable. conmon tells how: it writes the exit code
to a file. If conmon was killed, nobody knows the code; the exit says so, and does not guess.
"""

import asyncio
import logging
import os

from agent.runtime.oci.bundle import Bundle, ContainerRecord, RecordedPhase
from agent.runtime.oci.cgroups import exec_hierarchy, forbid_forks, kill, location, oom_cause, oom_kills
from agent.runtime.oci.container_handle import ContainerHandle
from agent.runtime.oci.host_info import HostInfo, process_start
from agent.runtime.runtime import Exit
from covey.io.process import open_pidfd, wait_readable
from covey.io.waiting import Poll
from covey.statemachine.backoff import Backoff

CONTAINER_EXIT_RECORD_MS = 5_000  # how long conmon may take to write the exit code of a process

_log = logging.getLogger(__name__)
_KILL_TRIES = 100
_POLL_S = 0.002
_POLL_S_MAX = 0.05


def open_process(pid: int, start: int, boot_matches: bool) -> int:
    """A pidfd of the process that was recorded as `pid`; -1 if it has ended. Its pid may mean another process by now."""
    if not boot_matches or pid <= 0:
        return -1
    try:
        fd = open_pidfd(pid)
    except ProcessLookupError:
        return -1
    # Checked after the pidfd was opened: from then on the pid keeps its meaning.
    if process_start(pid) != start:
        os.close(fd)
        return -1
    return fd


async def container_exit(bundle: Bundle, record: ContainerRecord, pidfd: int, host: HostInfo) -> Exit:
    """Wait for the end of the process behind `pidfd` (-1: it has ended), then for its exit code. Closes `pidfd`."""
    same_boot = record.boot_id == host.boot_id
    try:
        if pidfd >= 0:
            await wait_readable(pidfd)
    finally:
        if pidfd >= 0:
            os.close(pidfd)
    if record.shares_pids and same_boot:
        await _kill_others(record, host)
    code = await _exit_code(bundle, record, same_boot)
    if code is None:
        return Exit(None, reason=_why_unknown(record, same_boot))
    kills = oom_kills(host.trees, location(record.cgroup))
    oom_killed = code != 0 and (bundle.oom.exists() or kills > 0)
    reason = f"killed by the kernel: {oom_cause(host.trees, location(record.cgroup))}" if oom_killed else ""
    return Exit(code, oom_killed, reason, max(kills, int(oom_killed)))


async def _kill_others(record: ContainerRecord, host: HostInfo) -> None:
    """Kill the rest of a container whose first process has ended. Without a PID namespace, the kernel does not."""
    cgroup = location(record.cgroup)
    forbid_forks(exec_hierarchy(host.trees), cgroup)
    for _ in range(_KILL_TRIES):
        if not kill(host.trees, cgroup):
            return
        await asyncio.sleep(_POLL_S_MAX)
    _log.warning(
        "container %s has exited, but some of its processes cannot be killed yet (cgroup %s)",
        record.id,
        cgroup,
    )


async def outlives_conmon(handle: ContainerHandle) -> bool:
    """Wait until a container or its conmon has ended; tell whether the container runs on."""
    if handle.has_ended:
        return False
    conmon = open_process(handle.record.conmon_pid, handle.record.conmon_start, boot_matches=True)
    if conmon >= 0:
        container = os.dup(handle.pidfd)  # the handle closes its own when the container ends
        try:
            await wait_readable(conmon, container)
        finally:
            os.close(conmon)
            os.close(container)
    return not handle.has_ended


async def _exit_code(bundle: Bundle, record: ContainerRecord, same_boot: bool) -> int | None:
    """The exit code in conmon's file. Waits for it only while conmon is running."""
    poll = Poll(Backoff(_POLL_S, _POLL_S_MAX), CONTAINER_EXIT_RECORD_MS / 1000)
    while True:
        # Checked before the file is read: conmon writes it before it ends.
        alive = (
            same_boot and record.conmon_pid > 0 and process_start(record.conmon_pid) == record.conmon_start
        )
        code = bundle.read_exit_code()
        if code is not None or not alive or not await poll.again():
            return code


def _why_unknown(record: ContainerRecord, same_boot: bool) -> str:
    if record.phase is RecordedPhase.CREATING:
        return "the agent stopped while it created the container"
    if not same_boot:
        return "the node restarted while it ran; its exit code is unknown"
    return "its exit code is unknown: conmon, which monitors it, was killed or did not write it in time"

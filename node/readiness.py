"""`coveyd --wait`: waits until the processes of a running coveyd have started, for the package's scripts.

systemd is told earlier that coveyd is ready, because a node with a problem must answer `covey info` and `covey leave`.
"""

# shell: asks the sockets of a running coveyd

import socket
from pathlib import Path

from covey import limits
from covey.client.daemon import DaemonInfo, connect_daemon
from covey.client.host import Host
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import Poll
from covey.model.states import NodeRole

_POLL_S = 0.2
_STABLE_S = 2.0  # a process may also crash just after it has opened its socket
_RESTARTS_MAX = 3
_SEE_LOG = "`journalctl -u coveyd` shows why"


async def wait_started(run_dir: Path) -> str:
    """Wait until agent and manager answer, and no process ends. Returns the node's problem, such as a lock.

    Raises `FailedPrecondition` if the node cannot run or a process keeps ending, and `Unavailable` after the timeout.
    A quorum is not awaited: it depends on other hosts.
    """
    host = Host(run_dir / "covey.sock")
    poll, stable = Poll(_POLL_S, limits.processes_start_timeout_s), Poll(_POLL_S, _STABLE_S)
    async with connect_daemon(host) as daemon:
        first = info = await daemon.info()
        while True:
            pids, info = _pids(info), await daemon.info()
            _refuse_failure(first, info)
            awaited = _awaited(host, info)
            if awaited or pids != _pids(info):
                stable.restart()
            elif stable.expired:
                return info.problem
            if not await poll.again():
                raise Unavailable(
                    f"{awaited or 'a process'} has not started in {limits.processes_start_timeout_s:g} s; {_SEE_LOG}"
                )


def _pids(info: DaemonInfo) -> list[int]:
    return [process.pid for process in info.processes]


def _refuse_failure(first: DaemonInfo, info: DaemonInfo) -> None:
    before = {process.name: process.restarts for process in first.processes}
    for process in info.processes:
        if (ended := process.restarts - before.get(process.name, 0)) >= _RESTARTS_MAX:
            raise FailedPrecondition(
                f"the {process.name} has exited {ended} times: it {process.last_error}; {_SEE_LOG}"
            )
    has_agent = any(process.name == "agent" for process in info.processes)
    if info.problem and not (has_agent or info.under_way or info.locked):
        raise FailedPrecondition(f"this node cannot run: {info.problem}")


def _awaited(host: Host, info: DaemonInfo) -> str:
    """Return what has not started yet, if anything."""
    if info.under_way:
        return "the node"
    is_manager = info.role is NodeRole.MANAGER and not info.locked
    expected = ("agent", "manager") if is_manager else ("agent",) if info.node_id else ()
    for process in info.processes:
        if process.name in expected and not (process.running and _accepts(host.sockets[process.name])):
            return f"the {process.name}"
    return ""


def _accepts(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(limits.status_timeout_s)
        return connection.connect_ex(str(path)) == 0

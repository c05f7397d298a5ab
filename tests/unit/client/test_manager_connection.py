"""A command waits for the manager of its host while coveyd starts one."""

import asyncio
import socket
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from covey import limits
from covey.client.host import Host
from covey.client.manager_connection import wait_for_manager
from covey.errors import Unavailable
from covey.model.states import NodeRole
from covey.v1 import node_pb2
from covey.wire.method import Caller, bind
from covey.wire.server import serve_unix
from covey.wire.services import NodeDaemonService
from tests.support.commands.fake_cluster import daemon_bindings
from tests.support.runs.leftovers import prefix


async def wait(*running: bool, last_error: str = "was killed", listens_s: float = 0.05) -> None:
    """Wait for a manager of which coveyd says these things in turn. Once it runs, it soon listens."""
    answers = iter(running)
    with TemporaryDirectory(prefix=f"{prefix()}-") as folder, socket.socket(socket.AF_UNIX) as manager:
        host = Host(Path(folder) / "covey.sock")
        manager.bind(str(host.manager_socket))

        async def info(request: node_pb2.InfoRequest, caller: Caller) -> node_pb2.InfoResponse:
            process = node_pb2.ProcessInfo(name="manager", running=next(answers), last_error=last_error)
            if process.running:
                asyncio.get_running_loop().call_later(listens_s, manager.listen)
            return node_pb2.InfoResponse(role=NodeRole.MANAGER, processes=[process])

        others = [each for each in daemon_bindings() if each.method is not NodeDaemonService.info]
        server = await serve_unix(host.daemon_socket, [bind(NodeDaemonService.info, info), *others])
        try:
            await wait_for_manager(host)
            host.check_manager()
        finally:
            await server.stop()


@pytest.fixture(autouse=True)
def no_time_for_failovers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "failover_timeout_s", 0)


@pytest.mark.parametrize("running", [(True,), (False, True)], ids=["starting", "between two processes"])
def test_a_manager_that_starts_slowly_is_waited_for(running: tuple[bool, ...]) -> None:
    asyncio.run(wait(*running))


def test_a_manager_that_stays_away_is_reported_with_its_last_error() -> None:
    with pytest.raises(Unavailable, match=r"does not answer \(it was killed\)"):
        asyncio.run(wait(False, False))


def test_a_manager_that_has_never_failed_gets_longer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "manager_ready_ms", 0)
    asyncio.run(wait(True, last_error="", listens_s=0.5))
    monkeypatch.setattr(limits, "manager_first_start_ms", 0)
    with pytest.raises(Unavailable, match="it may still be starting"):
        asyncio.run(wait(True, last_error="", listens_s=3600))

"""Why a task takes no connection, with real sockets."""

import asyncio
import socket

import pytest

from agent.proxy import route_watcher


def test_a_probe_tells_a_closed_port_from_one_that_gives_no_answer(monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as task:
        task.bind(("127.0.0.1", 0))

        def probe() -> str:
            return asyncio.run(route_watcher._why_no_connection(f"127.0.0.1:{task.getsockname()[1]}"))

        assert probe() == "refused"
        task.listen(0)  # room for one connection; while that is not accepted, the kernel drops further ones
        assert probe() == ""
        monkeypatch.setattr(route_watcher, "PROBE_TIMEOUT_S", 0.1)
        assert probe() == "no-answer"

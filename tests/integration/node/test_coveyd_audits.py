"""Tests the errors of `covey system audit --local` if the node cannot be audited. Each one has a remedy."""

import json
import os
import socket
import threading
from collections.abc import Iterator

import pytest

from cli.app import REFUSED, UNREACHABLE, USAGE, run_command
from covey import limits
from covey.v1 import node_pb2
from covey.wire.services import NodeDaemonService
from tests.support.hosts.coveyd_host import Host
from tests.support.waiting import wait_until

pytestmark = pytest.mark.root
NOT_EVERYBODY = 2


@pytest.fixture
def host() -> Iterator[Host]:
    with Host() as made:
        yield made


@pytest.fixture
def said(capsys: pytest.CaptureFixture[str]) -> "Said":
    return Said(capsys)


class Said:
    """Runs the command and returns its exit code and its output on both streams."""

    def __init__(self, captured: pytest.CaptureFixture[str]) -> None:
        self._captured = captured

    def __call__(self, host: Host, *options: str) -> tuple[int, str]:
        code = run_command(["-H", f"unix://{host.run}/covey.sock", "system", "audit", "--local", *options])
        told = self._captured.readouterr()
        return code, told.out + told.err


def test_without_a_coveyd(host: Host, said: Said) -> None:
    code, words = said(host)
    assert code == UNREACHABLE
    assert "coveyd is not running" in words
    assert "start it" in words


def test_as_another_user_than_root(host: Host, said: Said) -> None:
    host.start()
    os.seteuid(65534)
    try:
        code, words = said(host)
    finally:
        os.seteuid(0)
    assert code == REFUSED
    assert "run covey as root" in words
    assert (host.run / "covey.sock").stat().st_mode & 0o777 == 0o600


def test_with_the_name_of_a_node(host: Host, said: Said) -> None:
    code, words = said(host, "--node", "w1")
    assert code == USAGE
    assert "--local and --node w1 cannot be combined" in words


def test_on_a_host_without_a_cluster(host: Host, said: Said) -> None:
    host.start()
    code, words = said(host)
    assert code == REFUSED
    assert "not in a cluster, so there is nothing to audit" in words
    assert "covey join" in words


def test_while_the_agent_keeps_failing(host: Host, said: Said) -> None:
    host.start()
    host.does("agent", "crash")
    host.init()
    host.until(lambda: not host.process("agent").running and host.process("agent").restarts > 1)

    def between_starts() -> tuple[int, str] | None:
        before, answer, after = host.process("agent"), said(host), host.process("agent")
        return None if before.running or after.running or before.restarts != after.restarts else answer

    code, words = wait_until("an audit between two starts of the agent", between_starts)
    assert code == NOT_EVERYBODY
    assert "No response: n1: its agent is not running (exited with code 3)" in words
    assert "restarts it automatically" in words


def test_while_the_agent_is_starting(host: Host, said: Said) -> None:
    host.start()
    host.init()
    host.until(lambda: host.process("agent").running)
    code, words = said(host)
    assert code == NOT_EVERYBODY
    assert "No response: n1: its agent has just been started and does not listen at " in words
    assert "try again in a moment" in words
    code, words = said(host, "--format", "json")
    assert code == NOT_EVERYBODY
    (told,) = json.loads(words)
    assert (told["local"], told["managers"], told["nodes"][0]["hostname"]) == (True, None, "n1")


def test_while_this_host_is_joining(said: Said) -> None:
    """The join gets no response, so it waits until its timeout."""
    with Host(own_network=False) as host, socket.create_server(("127.0.0.1", 0)) as nobody:
        host.start()
        control = nobody.getsockname()[1] - 1
        token = f"COVEY-1-{'0' * 50}-{'0' * 25}"
        request = node_pb2.JoinRequest(token=token, address=f"127.0.0.1:{control}")
        joining = threading.Thread(target=lambda: host.attempt(NodeDaemonService.join, request))
        joining.start()
        host.until(lambda: host.info().under_way == "`covey join`")
        code, words = said(host)
        assert code == REFUSED
        assert "`covey join` is in progress on this host; wait until it is done" in words
        nobody.close()
        joining.join()


def test_waiting_for_an_agent_that_hangs_ends_in_time(
    host: Host, said: Said, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "audit_wait_s", 1)
    host.start()
    host.does("agent", "hang")
    host.init()
    host.until(lambda: (host.run / "agent.sock").exists())
    code, words = said(host)
    assert code == NOT_EVERYBODY
    assert "No response: n1: " in words
    assert "agent.sock did not answer in time" in words
    assert "check the log of its agent" in words

"""Tests coveyd as a process with fake child processes: it keeps them running, ends them, and never starts one twice."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.errors import FailedPrecondition, InvalidArgument, Unavailable
from covey.model.nodes import node_config
from covey.v1 import node_pb2
from covey.wire.services import NodeDaemonService
from tests.support.hosts.coveyd_host import ADDRESS, Host

pytestmark = pytest.mark.root
ALL = {"agent", "dns", "manager"}


@pytest.fixture
def host() -> Iterator[Host]:
    with Host() as made:
        yield made


def test_a_host_creates_a_cluster_and_leaves_it(host: Host) -> None:
    host.start()
    assert host.info().node_id == ""
    made = host.init()
    assert made.worker_token.startswith("COVEY-1-")
    info = host.info()
    assert (info.node_id, info.cluster_id) == (made.node_id, made.cluster_id)
    assert list(info.managers) == [f"{ADDRESS}:2377"]
    host.until(lambda: host.running() == ALL and host.notes("agent") == ["start n1"])
    assert (host.state / "manager" / "bootstrap.msgpack").stat().st_mode & 0o777 == 0o600

    again = host.attempt(NodeDaemonService.init, node_pb2.InitRequest(advertise_address=ADDRESS))
    assert isinstance(again, FailedPrecondition)
    assert "already" in str(again)
    without_force = host.attempt(NodeDaemonService.leave, node_pb2.LeaveRequest())
    assert isinstance(without_force, Unavailable), "its manager does not answer, so the others cannot be told"
    assert "--force" in str(without_force)
    assert host.running() == ALL

    host.ask(NodeDaemonService.leave, node_pb2.LeaveRequest(force=True))
    assert host.info().node_id == ""
    assert host.running() == set()
    assert host.notes("agent") == ["start n1", "end", "stop-tasks"]
    assert not (host.state / "manager").exists()
    assert host.init().cluster_id != made.cluster_id


def test_invalid_requests_change_nothing_on_disk(host: Host) -> None:
    host.start()
    refused = [
        host.attempt(NodeDaemonService.init, node_pb2.InitRequest(advertise_address="nowhere")),
        host.attempt(NodeDaemonService.init, node_pb2.InitRequest(advertise_address="203.0.113.9")),
        host.attempt(
            NodeDaemonService.init, node_pb2.InitRequest(advertise_address=ADDRESS, address_pools=["x"])
        ),
        host.attempt(NodeDaemonService.join, node_pb2.JoinRequest(token="x", address="10.0.0.1")),
        host.attempt(NodeDaemonService.join, node_pb2.JoinRequest(token="x", availability=7)),
    ]
    assert [type(error) for error in refused] == [InvalidArgument] * 5
    assert isinstance(host.attempt(NodeDaemonService.leave, node_pb2.LeaveRequest()), FailedPrecondition)
    assert not (host.state / "node.json").exists()
    assert not (host.state / "identity" / "certificate.pem").exists()


def test_coveyd_follows_its_interface_while_it_runs_and_at_its_start(host: Host) -> None:
    def move(address: str) -> None:
        host.shell(f"ip -4 address flush dev eth0; ip address add {address}/24 dev eth0")

    def configured() -> tuple[str, tuple[str, ...]]:
        config = node_config.load(host.run / "node.json")
        return config.data_address, config.managers

    host.shell("ip link add eth0 up type veth peer name far")
    move("192.0.2.1")
    host.start()
    host.ask(NodeDaemonService.init, node_pb2.InitRequest())
    host.until(lambda: host.running() == ALL)
    move("198.51.100.2")
    host.until(lambda: host.notes("agent") == ["start n1", "end", "start n1"])
    assert configured() == ("198.51.100.2", ("198.51.100.2:2377",))
    assert host.notes("dns") == ["start n1"]
    host.shell("ip -4 address flush dev eth0")
    assert "does not have the node's address 198.51.100.2" in host.info().address_problem
    host.end()
    move("192.0.2.3")
    host.start()
    host.until(lambda: host.notes("agent").count("start n1") == 3)
    assert configured() == ("192.0.2.3", ("192.0.2.3:2377",))


def test_a_damaged_record_is_reported_until_the_host_has_left(host: Host) -> None:
    host.start()
    host.init()
    host.end()
    record = host.state / "node.json"
    record.write_text("{")
    host.start()
    host.until(lambda: str(record) in host.info().problem)
    init = node_pb2.InitRequest(advertise_address=ADDRESS)
    for method, request in (
        (NodeDaemonService.init, init),
        (NodeDaemonService.leave, node_pb2.LeaveRequest()),
    ):
        refusal = host.attempt(method, request)
        assert isinstance(refusal, FailedPrecondition)
        assert "restore it from a backup, or run `covey leave --force`" in str(refusal)
    host.ask(NodeDaemonService.leave, node_pb2.LeaveRequest(force=True))
    assert host.info().problem == ""
    host.init()


def test_sigterm_ends_the_processes_and_a_new_coveyd_starts_them_again(host: Host) -> None:
    host.start()
    made = host.init()
    host.until(lambda: host.notes("agent") == ["start n1"])
    assert host.end() == 0
    assert host.notes("agent") == ["start n1", "end"]
    assert not (host.run / "covey.sock").exists()
    host.start()
    assert host.info().node_id == made.node_id
    host.until(lambda: host.running() == ALL)


def test_sigterm_keeps_the_dns_process_while_containers_need_it(host: Host) -> None:
    host.start()
    host.init()
    host.until(lambda: host.running() == ALL)
    pid = host.process("dns").pid
    served = host.run / "dns" / "resolvers"
    served.mkdir(parents=True)
    (served / "t1.msgpack").touch()
    assert host.end() == 0
    assert host.notes("agent") == ["start n1", "end"]
    assert host.notes("dns") == ["start n1"]
    assert Path(f"/proc/{pid}").exists()
    (served / "t1.msgpack").unlink()
    host.start()  # now as any other process of an earlier coveyd
    host.until(lambda: host.running() == ALL)
    host.until(lambda: host.notes("dns") == ["start n1", "end", "start n1"])
    assert host.process("dns").pid != pid


@pytest.mark.parametrize("state", ["running", "stopping"])
def test_containers_are_stopped_with_the_host_and_not_with_coveyd(
    host: Host, monkeypatch: pytest.MonkeyPatch, state: str
) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", str(host.run / "systemd"))
    host.start()
    (host.run / "systemctl").write_text(f"#!/bin/sh\necho {state}\nexit 1\n")
    (host.run / "systemctl").chmod(0o755)
    host.init()
    host.until(lambda: host.notes("agent") == ["start n1"])
    assert host.end() == 0
    stopped = ["stop-tasks"] if state == "stopping" else []
    assert host.notes("agent") == ["start n1", "end", *stopped]


def test_a_process_that_exits_is_restarted_and_info_shows_it(host: Host) -> None:
    host.start()
    host.init()
    host.until(lambda: host.running() == ALL)
    os.kill(host.process("agent").pid, signal.SIGKILL)
    host.until(lambda: host.process("agent").restarts == 1 and host.process("agent").running)
    assert host.process("agent").last_error == "was killed by SIGKILL"
    assert (host.process("dns").restarts, host.process("dns").last_error) == (0, "")


def test_the_error_for_a_manager_that_does_not_start_has_the_reason(host: Host) -> None:
    host.start("manager_ready_ms=1500")
    host.does("manager", "crash")
    error = host.attempt(NodeDaemonService.init, node_pb2.InitRequest(advertise_address=ADDRESS))
    assert isinstance(error, Unavailable)
    assert "exited with code 3" in str(error)


def test_a_manager_that_starts_slowly_is_waited_for(host: Host) -> None:
    host.start("manager_ready_ms=10")
    host.does("manager", "late")
    host.init()
    assert "not answered within 0.01 s, but it runs: waiting for it" in host.log()


@pytest.mark.campaign
def test_after_a_crash_of_coveyd_only_one_agent_runs(host: Host) -> None:
    host.start("child_stop_ms=1000")
    host.init()
    host.until(lambda: host.running() == ALL)
    host.does("dns", "ignore-term")
    os.kill(host.process("dns").pid, signal.SIGKILL)
    host.until(lambda: host.process("dns").restarts == 1 and host.process("dns").running)
    for round_ in range(3):
        host.kill()
        host.start("child_stop_ms=1000")
        expected = ["start n1", *["end", "start n1"] * (round_ + 1)]
        host.until(lambda expected=expected: host.notes("agent") == expected)
    assert "two" not in [note for name in ALL for note in host.notes(name)]


def test_after_a_crash_right_after_the_start_only_one_agent_runs(host: Host) -> None:
    """There is no moment in which a process has been started, but a new coveyd cannot find it."""
    host.start()
    host.init()
    for _ in range(5):
        host.kill()
        host.start(wait=False)
    host.until(lambda: host.call(NodeDaemonService.info, node_pb2.InfoRequest()) is not None)
    host.until(lambda: host.running() == ALL)
    assert "two" not in [note for name in ALL for note in host.notes(name)]


def test_a_process_that_ignores_sigterm_is_killed(host: Host) -> None:
    host.start("child_stop_ms=300")
    host.does("agent", "ignore-term")
    host.init()
    host.until(lambda: host.notes("agent") == ["start n1"])
    assert host.end() == 0
    assert "killing it" in host.log()


def test_sighup_reloads_the_settings(host: Host) -> None:
    host.start()
    host.init()
    host.until(lambda: host.notes("agent") == ["start n1"])
    (host.run / "node_name").write_text("other")
    assert host.daemon is not None
    host.daemon.send_signal(signal.SIGHUP)
    host.until(lambda: host.notes("agent") == ["start n1", "end", "start other"])
    host.until(lambda: host.running() == ALL)
    assert host.process("agent").restarts == 0
    assert host.info().node_name == "other"


def test_a_change_of_log_levels_restarts_no_process(host: Host) -> None:
    host.start()
    host.init()
    host.until(lambda: host.running() == ALL)
    before = {name: host.process(name).pid for name in ALL}
    (host.run / "log_level").write_text("info,node=debug")
    assert host.daemon is not None
    host.daemon.send_signal(signal.SIGHUP)
    host.until(lambda: "settings reloaded" in host.log())
    assert '"info,node=debug"' in (host.run / "node.json").read_text()
    assert {name: host.process(name).pid for name in ALL} == before


def test_an_unknown_part_in_the_log_level_gets_a_warning_and_the_rest_applies(host: Host) -> None:
    host.start()
    (host.run / "log_level").write_text("info,node.gone=debug,node=debug")
    assert host.daemon is not None
    host.daemon.send_signal(signal.SIGHUP)
    host.until(lambda: "settings reloaded" in host.log())
    assert host.log().count("'node.gone' is not a part of Covey") == 1


def test_tasks_that_cannot_be_stopped_keep_the_node_in_the_cluster_unless_forced(host: Host) -> None:
    host.start()
    host.init()
    host.until(lambda: host.running() == ALL)
    host.does("agent", "fail")
    error = host.attempt(NodeDaemonService.leave, node_pb2.LeaveRequest(force=True))
    assert error is None
    assert "a task hangs" in host.log()
    assert host.info().node_id == ""


def test_a_second_coveyd_exits_with_a_clear_error(host: Host) -> None:
    host.start()
    for state, run in ((host.state, host.home / "other"), (host.home / "other", host.run)):
        second = subprocess.run(
            [
                sys.executable,
                "-m",
                "node",
                "--state-dir",
                str(state),
                "--run-dir",
                str(run),
                "--node-name",
                "n2",
            ],
            capture_output=True,
            text=True,
            timeout=60,
            cwd=Path(__file__).parents[3],
        )
        assert second.returncode == 1
        assert "another coveyd" in second.stderr
        assert len(second.stderr.splitlines()) == 1


def test_a_corrupt_identity_is_reported_and_not_overwritten(host: Host) -> None:
    host.start()
    host.init()
    host.until(lambda: host.running() == ALL)
    host.end()
    (host.state / "identity" / "key.pem").write_text("torn")
    host.start()
    assert host.info().node_id == ""
    assert str(host.state / "identity") in host.log()
    assert host.attempt(NodeDaemonService.init, node_pb2.InitRequest(advertise_address=ADDRESS)) is not None
    assert (host.state / "identity" / "key.pem").read_text() == "torn"
    host.ask(NodeDaemonService.leave, node_pb2.LeaveRequest(force=True))
    assert host.init().node_id


def test_stop_tasks_works_only_if_coveyd_does_not_run(host: Host) -> None:
    host.start()
    arguments = [
        sys.executable, "-m", "node", "--stop-tasks", "--state-dir", str(host.state), "--run-dir", str(host.run),
        "--node-name", "n1",
    ]  # fmt: skip
    root = Path(__file__).parents[3]
    beside = subprocess.run(arguments, capture_output=True, text=True, timeout=60, cwd=root)
    assert beside.returncode == 1
    assert "another coveyd" in beside.stderr
    host.end()
    outside = subprocess.run(arguments, capture_output=True, text=True, timeout=60, cwd=root)
    assert outside.returncode == 0, outside.stderr

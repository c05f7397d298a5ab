"""Statuses have their reasons. Those that release 0.3.0 has stored have only these texts, and mean the same."""

from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from agent.runtime.oci.interpreter import require_interpreter
from agent.runtime.oci.io.conmon import explain
from agent.runtime.runtime import Container, Exit
from agent.tasks.events import AssignmentsReceived
from agent.tasks.io.action_runner import _to_failure  # pyright: ignore[reportPrivateUsage]
from agent.tasks.lifecycle import ActionKind
from cli.show.convergence import allocation_text
from covey.client.views import ServiceDetail
from covey.errors import InvalidArgument, ResourceExhausted
from covey.model.assignments import TaskReport
from covey.model.data_waits import waits_for_ever
from covey.model.objects import Cluster, ClusterVersion, Node, NodeStatus, Revision, Task, TaskStatus
from covey.model.one_offs import exit_code_of, why_ended
from covey.model.reasons import NodeReason, TaskReason, with_reason
from covey.model.released_texts import awaits_port, node_reason, task_reason
from covey.model.states import Availability, NodeRole, NodeState, TaskState
from covey.v1 import objects_pb2
from covey.wire.codec import from_message, to_message
from covey.wire.status import RAISED_KEY, RateLimited, error_metadata, from_status, to_status
from manager.dispatcher.node_writes import write_statuses
from manager.group.bootstrap.content import make_sole_manager, restored_content
from manager.store.draft import Draft
from manager.store.entry import decode_object, encode_object
from manager.store.tables import Tables
from manager.timeline import AssignmentTimes
from tests.support.agents.task_host import TaskHost, full, task
from tests.support.planners.cluster_objects import change
from tests.support.planners.dispatchers import DispatchingLeader
from tests.support.planners.earlier_data import as_of_level
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.stacks.stack_clusters import ShopWithPorts, host, mesh


@pytest.mark.parametrize("state", [NodeState.DOWN, NodeState.READY], ids=["silent", "drained"])
@pytest.mark.parametrize(
    ("wait", "begin", "reason"),
    [
        ("", "waits for its data: volume data", TaskReason.AWAITS_DATA_FOREVER),
        ("data-wait=90s", "waits for its data, and starts without it", TaskReason.AWAITS_DATA),
    ],
)
def test_a_wait_for_data(state: NodeState, wait: str, begin: str, reason: TaskReason) -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c("db", wait)
    cluster.set_node("c", state, Availability.DRAIN if state is NodeState.READY else Availability.ACTIVE)
    cluster.run(2)
    (waiting,) = cluster.waiting(id)
    assert waiting.status.err.startswith(begin)
    assert waiting.status.reason == reason
    assert waits_for_ever(waiting) == waits_for_ever(as_of_level(waiting, 3)) == (not wait)
    cluster.set_node("c", NodeState.READY, Availability.ACTIVE)
    cluster.run(2)
    assert [(each.status.err, each.status.reason) for each in cluster.running(id)] == [("", "")]


def test_a_wait_for_a_move() -> None:
    cluster = MovingCluster()
    id = cluster.deploy_on_c()
    cluster.set_node("c", availability=Availability.PAUSE)
    move = cluster.begin("a")
    cluster.run(1)
    (waiting,) = cluster.live(id)
    assert waiting.status.err.startswith("waits while volume")
    assert (waiting.status.reason, waiting.awaited_move) == ("awaits-move", True)
    assert task_reason(as_of_level(waiting.status, 3)) == TaskReason.AWAITS_MOVE
    cluster.end(move, verified=False)
    cluster.run(1)
    assert [(each.node_id, each.awaited_move) for each in cluster.running(id)] == [("c", False)]


def test_a_port_that_is_soon_free() -> None:
    shop = ShopWithPorts({"old": [host(80)]})
    shop.deploy({"new": [mesh(80)]})
    shop.plan()
    service = shop.members()["new"]
    assert service.allocation_error.endswith(
        "which is being removed; it is free when the tasks of that service have ended"
    )
    assert service.awaits_port
    assert awaits_port(as_of_level(service, 3))
    assert {each.status.reason for each in shop.live(service.id)} == {"no-address"}
    assert allocation_text(ServiceDetail(service=service, revision=Revision())) == ""
    shop.check_complete({"new": [mesh(80)]})
    assert not shop.members()["new"].awaits_port


def test_a_node_that_is_ahead() -> None:
    leader = DispatchingLeader()
    leader.register("s", seen=ClusterVersion(1, 500))
    assert leader.status.message == (
        "it has seen changes that the managers have lost; its tasks keep running (see `covey cluster status`)"
    )
    assert (leader.status.reason, node_reason(as_of_level(leader.status, 3))) == ("ahead", NodeReason.AHEAD)
    leader.wait(20)
    assert (leader.status.state, leader.status.reason) == (NodeState.DOWN, "no-heartbeat")
    assert leader.register("again")
    assert leader.status.reason == ""


def test_a_former_manager_after_a_recovery_and_a_restore() -> None:
    tables = DispatchingLeader().tables
    change(tables, Node(id="m2", role=NodeRole.MANAGER, status=NodeStatus(reason="left")))
    draft, (cluster,) = Draft(tables), tables.all(Cluster)
    assert make_sole_manager(draft, "n1", cluster.epoch + 1)
    content = restored_content(cluster, tables.all(Node), "n1", "host1", 0)
    restored = Draft(Tables())
    for each in content.nodes:
        restored.put(each)
    nodes = [each for each in (*draft.all(Node), *restored.all(Node)) if each.id == "m2"]
    found = [
        (each.status.message, each.status.reason, node_reason(as_of_level(each.status, 3))) for each in nodes
    ]
    message = "a manager until the cluster was recovered without it"
    assert found == [(message, "former-manager", NodeReason.FORMER_MANAGER)] * 2


def without_interpreter(root: Path) -> Exception:
    (root / "a").write_text("#!/b\n")
    with pytest.raises(InvalidArgument) as raised:
        require_interpreter(root, Container(id="x", layers=(), args=("/a",)))
    return raised.value


def of_runtime(said: str) -> Callable[[Path], Exception]:
    return lambda _: explain("x", said)


@pytest.mark.parametrize(
    ("error", "reason", "code"),
    [
        (without_interpreter, "command-not-found", 127),
        (of_runtime('exec: "a": executable file not found in $PATH'), "command-not-found", 127),
        (of_runtime('exec: "/a": stat /a: no such file or directory'), "command-not-found", 127),
        (of_runtime("executable file `a` not found in $PATH: No such file or directory"), "command-not-found", 127),
        (of_runtime('exec: "/etc": permission denied'), "command-not-executable", 126),
        (of_runtime("the path `/bin` is not a regular file"), "command-not-executable", 126),
        (of_runtime("chdir to cwd: no such file or directory"), "not-started", 125),
    ],
)  # fmt: skip
def test_a_command_that_is_not_started(
    error: Callable[[Path], Exception], reason: str, code: int, tmp_path: Path
) -> None:
    agent = TaskHost()
    agent.step(AssignmentsReceived(full(task("t1"))))
    agent.finish("t1", _to_failure(error(tmp_path), ActionKind.CREATE), done=False)
    status = agent.reports[-1].status
    assert status.reason == reason
    assert status.err.startswith("container x cannot be created: ")
    only_text, only_reason = replace(status, reason=""), replace(status, err="in other words")
    assert [exit_code_of(Task(status=each)) for each in (only_text, only_reason)] == [code, code]


@pytest.mark.parametrize(
    ("exit", "err", "reason"),
    [
        (Exit(3), "exit code 3", "exited"),
        (Exit(143), "exit code 143 (signal 15)", "exited"),
        (Exit(137, oom_killed=True), "exit code 137 (signal 9): it ran out of memory", "out-of-memory"),
        (Exit(None, reason="conmon was killed"), "lost: conmon was killed", "lost"),
    ],
)
def test_a_command_that_has_ended(exit: Exit, err: str, reason: str) -> None:
    agent = TaskHost()
    agent.settle()
    agent.step(AssignmentsReceived(full(task("t1"))))
    agent.run()
    agent.end("t1", None, notify=False)
    agent.exits["t1"] = exit
    agent.tell_exit("t1")
    status = agent.reports[-1].status
    assert (status.err, status.reason) == (err, reason)
    for each in (status, replace(status, reason="")):
        assert why_ended(Task(status=each)) == ("" if reason == "exited" else err)
    assert "reason" not in msgspec.to_builtins(agent.disk["local", "t1"])["status"], (
        "an older agent can read it"
    )
    assert agent.restart().tasks.records["t1"].status == status


def test_a_join_that_is_rate_limited() -> None:
    error = RateLimited("in other words")
    code, _ = to_status(error)
    assert code.name == "RESOURCE_EXHAUSTED"

    def received(text: str, raised: str) -> type:
        return type(from_status(code, text, "a:1", raised=raised))

    assert received(str(error), dict(error_metadata(error))[RAISED_KEY]) is RateLimited
    assert received("the disk is full", "1") is received("more", "of-a-later-release") is ResourceExhausted


def test_a_reason_of_a_later_release_is_kept_and_decides_nothing() -> None:
    cluster = MovingCluster()
    (running,) = cluster.running(cluster.deploy())
    sent = TaskStatus(TaskState.FAILED, err="exit code 3", exit_code=3, reason="of-a-later-release")
    report = TaskReport(running.id, from_message(to_message(sent, objects_pb2.TaskStatus), TaskStatus))
    draft = Draft(cluster.tables)
    write_statuses(draft, [(running.node_id, report)], AssignmentTimes(), 0)
    stored = decode_object(*encode_object(draft.transaction().put[0]))
    assert isinstance(stored, Task)
    assert task_reason(stored.status) == sent.reason


def test_an_error_that_is_kept_keeps_its_reason() -> None:
    stopping = Task(desired_state=TaskState.SHUTDOWN, status=TaskStatus(err="why", reason="lost"))
    assert with_reason(stopping, TaskStatus(TaskState.SHUTDOWN)).reason == "lost"
    assert with_reason(stopping, TaskStatus(TaskState.FAILED, err="another")).reason == ""

"""The service's current drain time and routes count, also for tasks that were created before they were changed."""

from msgspec.structs import replace

from covey.model.assignments import Assignments
from covey.model.objects import ClusterVersion, Meta, NodeDescription, Revision, Service, Task
from covey.model.specs import HttpRoute
from covey.model.states import TaskState, UpdateOrder
from covey.statemachine import Tick
from manager.dispatcher.assignments import SentForms, assignment_set
from manager.dispatcher.events import CommitApplied, Registered, SendUpdate
from manager.dispatcher.sessions import Sessions
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, two_nodes_one_service

SECOND_NS = 1_000_000_000


def drains_for(tables: Tables, drain_ns: int) -> None:
    """Have the service say so in a revision of its own, which replaces no task."""
    first, service = tables.get(Revision, "r1"), tables.get(Service, "web")
    assert first is not None
    assert service is not None
    spec = replace(first.spec, endpoint=replace(first.spec.endpoint, drain_ns=drain_ns))
    newer = replace(first, id="r2", meta=Meta(), number=2, spec=spec)
    change(tables, newer, replace(service, revision_id="r2"))


def test_only_what_has_changed_is_derived_again() -> None:
    tables, forms = two_nodes_one_service(), SentForms()
    first, second = (assignment_set(tables, "n1", forms) for _ in range(2))
    assert second.tasks[0] is first.tasks[0]
    assert second.revisions[0] is first.revisions[0]
    drains_for(tables, 90 * SECOND_NS)
    assert assignment_set(tables, "n1", forms) == assignment_set(tables, "n1") != first


def test_tasks_of_older_revisions_get_the_current_drain_time() -> None:
    tables = two_nodes_one_service()
    drains_for(tables, 90 * SECOND_NS)
    (told,) = assignment_set(tables, "n1").revisions
    assert told.id == "r1"
    assert told.spec.endpoint.drain_ns == 90 * SECOND_NS
    kept = tables.get(Revision, "r1")
    assert kept is not None
    assert told.spec.task == kept.spec.task


def test_the_agent_knows_the_drain_time_before_the_stop() -> None:
    tables = two_nodes_one_service()
    sessions = Sessions(tables)
    described = NodeDescription(hostname="host1", data_address="192.0.2.1")
    sessions.step(Registered("s", "n1", "192.0.2.9", described, ClusterVersion()))
    drains_for(tables, 0)
    (task, *_) = [each for each in tables.all(Task) if each.node_id == "n1"]
    sessions.step(CommitApplied(change(tables, replace(task, desired_state=TaskState.SHUTDOWN))))
    sent = [effect.message for effect in sessions.step(Tick(1_000)) if isinstance(effect, SendUpdate)]
    (assignments,) = [message for message in sent if isinstance(message, Assignments)]
    assert [each.desired_state for each in assignments.changed.tasks] == [TaskState.SHUTDOWN]
    assert [each.spec.endpoint.drain_ns for each in assignments.changed.revisions] == [0]


def test_the_agent_learns_at_once_that_a_route_has_another_port() -> None:
    def routed(revision: Revision, port: int) -> Revision:
        endpoint = replace(revision.spec.endpoint, routes=(HttpRoute("shop.test", target_port=port),))
        return replace(revision, spec=replace(revision.spec, endpoint=endpoint))

    tables = two_nodes_one_service()
    change(tables, routed(tables.get(Revision, "r1"), 80))
    sessions = Sessions(tables)
    described = NodeDescription(hostname="host1", data_address="192.0.2.1")
    sessions.step(Registered("s", "n1", "192.0.2.9", described, ClusterVersion()))
    newer = replace(routed(tables.get(Revision, "r1"), 81), id="r2", meta=Meta(), number=2)
    effects = [
        *sessions.step(
            CommitApplied(change(tables, newer, replace(tables.get(Service, "web"), revision_id="r2")))
        )
    ]
    effects += sessions.step(Tick(1_000))
    (sent,) = [e.message for e in effects if isinstance(e, SendUpdate) and isinstance(e.message, Assignments)]
    assert [(each.id, each.spec.endpoint.routes) for each in sent.changed.revisions] == [
        ("r1", newer.spec.endpoint.routes)
    ]


def test_tasks_of_older_revisions_get_the_current_order_of_updates() -> None:
    """Else the agent would have a new task wait for an old one, which the managers only stop once the new one runs."""
    tables = two_nodes_one_service()
    drains_for(tables, 0)
    newer = tables.get(Revision, "r2")
    assert newer is not None
    update = replace(newer.spec.update, order=UpdateOrder.START_FIRST)
    change(tables, replace(newer, spec=replace(newer.spec, update=update)))
    (told,) = assignment_set(tables, "n1").revisions
    assert (told.id, told.spec.update.order) == ("r1", UpdateOrder.START_FIRST)

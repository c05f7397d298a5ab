"""One-off tasks under the real planners: only a request makes or starts their task."""

from collections.abc import Callable
from random import Random

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, ResourceExhausted
from covey.feature_level import FEATURE_LEVEL
from covey.model.containers.container_limits import with_limits
from covey.model.objects import Endpoint, Service, Task
from covey.model.one_offs import as_one_off, connected, deciding_task, disconnected, on_node, with_restart
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    PortConfig,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
)
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import Availability, NodeState, PublishMode, RestartCondition, SilenceState, TaskState
from manager.control.one_offs import changes, updates
from manager.control.one_offs.leases import Leases
from manager.control.services import changes as service_changes
from manager.control.services.older_clients import with_unknown_one_off_fields
from manager.control.stacks.deploy import WantedStack, deploy_stack
from manager.dispatcher.assignments import assignment_set
from manager.store.draft import Draft
from manager.store.view import BY_TASK
from tests.support.planners.planner_cluster import PlannerCluster

PLAIN = ServiceSpec(name="once", task=TaskSpec(container=ContainerSpec(image="tools:1")))
S = TaskState


def cluster_of(*nodes: str) -> PlannerCluster:
    world = PlannerCluster()
    world.finishes = lambda _: False
    for name in nodes:
        world.node(name)
        world.describe(name, feature_level=FEATURE_LEVEL)
    return world


def write(world: PlannerCluster, change: Callable[[Draft], Task]) -> Task:
    made = list[Task]()
    world.write(lambda draft: made.append(change(draft)))
    return made[0]


def create(world: PlannerCluster, spec: ServiceSpec, *, leased: bool = False) -> Task:
    return write(world, lambda draft: changes.create(draft, spec, world.rng, world.now_ns(), leased=leased))


def prepare(world: PlannerCluster, task: Task) -> Task:
    return write(world, lambda draft: changes.prepare(draft, task.service_id, world.rng, world.now_ns()))


def start(world: PlannerCluster, task: Task) -> Task:
    world.write(lambda draft: changes.start(draft, task.id))
    world.run(1)
    return now(world, task)


def now(world: PlannerCluster, task: Task) -> Task:
    found = world.tables.get(Task, task.id)
    assert found is not None
    return found


def test_a_task_is_prepared_and_waits_for_its_start() -> None:
    world = cluster_of("a")
    task = create(world, as_one_off(PLAIN, restart=RestartPolicy()))
    world.run(10)
    world.new_leader()
    world.run(10)
    assert now(world, task).status.state is S.READY
    assert prepare(world, task).id == task.id
    assert start(world, task).status.state is S.RUNNING


def _fault(world: PlannerCluster, rng: Random, task: Task) -> None:
    node = now(world, task).node_id or "a"
    match rng.randrange(8):
        case 0:
            world.new_leader()
        case 1:
            world.silent.add(node)
            world.set_node(node, NodeState.DOWN)
        case 2:
            world.silent.discard(node)
            world.set_node(node, NodeState.READY, Availability.ACTIVE)
        case 3:
            world.set_node(node, availability=Availability.DRAIN, deadline_s=rng.choice((0, 1)))
        case 4:
            world.describe(node, boot_id=str(rng.random()))
        case 5 if S.ASSIGNED <= now(world, task).status.state <= S.RUNNING:
            world.report(task, rng.choice((S.COMPLETE, S.FAILED, S.REJECTED, S.SHUTDOWN)))
        case 6:
            world.now_ms += limits.orphan_after_ms
        case _:
            world.write(lambda draft: changes.start(draft, task.id))


def _tasks_under_faults(seed: int, restart: RestartPolicy | None) -> int:
    world, rng = cluster_of("a", "b"), Random(seed)
    task = create(world, as_one_off(PLAIN, restart=restart))
    seen = {task.id}
    for _ in range(12):
        if world.tables.get(Task, task.id) is not None:
            _fault(world, rng, task)
        world.run(rng.choice((0, 0.5, 6)), step_ms=rng.choice((250, 500)))
        seen |= {each.id for each in world.tasks(task.service_id)}
    return len(seen)


def test_no_fault_brings_a_second_task() -> None:
    assert {_tasks_under_faults(seed, None) for seed in range(40)} == {1}
    retried = RestartPolicy(RestartCondition.ON_FAILURE)
    assert any(_tasks_under_faults(seed, retried) > 1 for seed in range(40)), "these faults do restart others"


def test_a_task_outlives_the_silence_of_its_node() -> None:
    world = cluster_of("a", "b")
    task = start(world, create(world, as_one_off(PLAIN)))
    world.set_node(task.node_id, NodeState.DOWN)
    world.run(5)
    assert now(world, task).silence is SilenceState.KEPT
    with pytest.raises(FailedPrecondition, match="which is down"):
        prepare(world, task)
    world.set_node(task.node_id, NodeState.READY)
    world.run(1)
    assert [each.id for each in world.running(task.service_id)] == [task.id]


@pytest.mark.parametrize("restart", [None, RestartPolicy(RestartCondition.ON_FAILURE), RestartPolicy()])
def test_a_stopped_task_runs_again_only_when_asked(restart: RestartPolicy | None) -> None:
    world = cluster_of("a")
    first = start(world, create(world, as_one_off(PLAIN, restart=restart)))
    world.write(lambda draft: service_changes.stop_service(draft, first.service_id))
    world.run(10)
    assert start(world, first).status.state is S.SHUTDOWN, "a start that is repeated late does nothing"
    second = prepare(world, first)
    world.run(10)
    assert not world.running(first.service_id)
    start(world, second)
    world.run(10)
    assert [each.id for each in world.live(first.service_id)] == [second.id]


def test_restarts_follow_the_policy() -> None:
    world = cluster_of("a")
    policy = RestartPolicy(RestartCondition.ON_FAILURE, delay_ns=0, max_attempts=2)
    task = start(world, create(world, as_one_off(PLAIN, restart=policy)))
    world.fails = lambda each: S.FAILED if each.status.state is S.RUNNING else None
    world.run(60, step_ms=500)
    assert [each.status.state for each in world.tasks(task.service_id)] == [S.FAILED] * 3


def test_an_ended_task_is_removed_once_it_has_no_lease() -> None:
    world = cluster_of("a")
    task = start(world, create(world, as_one_off(PLAIN, auto_remove=True), leased=True))
    world.report(task, S.FAILED)
    world.run(1)
    assert not world.service(task.service_id).pending_delete
    world.write(lambda draft: changes.set_leased(draft, task.service_id, leased=False))
    world.run(1)
    assert not [*world.tables.all(Service), *world.tables.all(Task)]


def test_a_lease_ends_unless_it_is_renewed() -> None:
    leases = Leases()
    leases.advance(["kept", "silent", "released"], limits.one_off_lease_ms)
    assert not leases.expired()
    leases.renew("kept")
    leases.advance(["kept", "silent", "new"], 1)
    assert leases.expired() == ["silent"]


def test_the_commands_of_services_do_not_run_it_again() -> None:
    world = cluster_of("a")
    spec = as_one_off(PLAIN)
    id = create(world, spec).service_id
    draft, version = Draft(world.tables), world.service(id).meta.version
    for change in (
        lambda: service_changes.update_service(draft, id, version, spec, world.rng, force=True),
        lambda: service_changes.roll_back_service(draft, id, version, 0, world.rng, now_ns=0),
        lambda: service_changes.start_service(draft, id),
    ):
        with pytest.raises(FailedPrecondition, match="`covey start once` runs it again"):
            change()
    with pytest.raises(InvalidArgument, match="use `covey run`"):
        service_changes.create_service(draft, replace(spec, name="other"), world.rng)


def test_a_deploy_neither_prunes_it_nor_takes_it_over() -> None:
    world = cluster_of("a")
    in_stack = replace(PLAIN, labels={NAMESPACE_LABEL: "shop"})
    task = create(world, as_one_off(in_stack))

    def deploy(name: str) -> None:
        stack = WantedStack(
            "shop", services=(replace(in_stack, name=name),), members=frozenset({name}), prune=True
        )
        world.write(lambda draft: deploy_stack(draft, stack, world.rng, world.now_ns()))

    deploy("shop_web")
    assert not world.service(task.service_id).pending_delete
    with pytest.raises(AlreadyExists, match="covey rm once"):
        deploy("once")


def end(world: PlannerCluster, task: Task, state: TaskState = S.COMPLETE) -> None:
    world.report(now(world, task), state)
    world.run(1)


def change(world: PlannerCluster, task: Task, edit: Callable[[ServiceSpec], ServiceSpec]) -> None:
    revision = world.revision(task.service_id)
    world.write(
        lambda draft: updates.change(draft, task.service_id, revision.meta.version, edit(revision.spec))
    )
    world.run(1)


def test_every_start_is_on_the_node_with_the_files() -> None:
    world = cluster_of("b")
    task = start(world, create(world, as_one_off(PLAIN)))
    world.create(replace(PLAIN, name="other"))
    world.run(1)
    world.node("a")
    world.describe("a", feature_level=FEATURE_LEVEL)
    for state in (S.FAILED, *[S.REJECTED] * 8):  # more than the history has room for
        end(world, task, state)
        task = start(world, prepare(world, task))
        assert (task.node_id, task.files_left_on) == ("b", "")


def test_a_restart_leaves_a_lost_node_which_keeps_the_files() -> None:
    world = cluster_of("a", "b")
    first = start(world, create(world, as_one_off(PLAIN, restart=RestartPolicy(delay_ns=0))))
    world.silent.add(first.node_id)
    world.set_node(first.node_id, NodeState.DOWN)
    world.run(5)
    (moved,) = world.live(first.service_id)
    assert (moved.files_left_on, moved.restarts) == (first.node_id, 1)
    world.now_ms += limits.orphan_after_ms
    for _ in range(8):
        end(world, *world.live(first.service_id))
    assert now(world, first).status.state is S.ORPHANED
    assert [each.id for each in assignment_set(world.tables, first.node_id).tasks] == [first.id]


def test_a_port_is_taken_at_the_start_and_free_after_the_end() -> None:
    world = cluster_of("a")
    world.network("ingress", ingress=True)
    spec = replace(PLAIN, endpoint=EndpointSpec(ports=(PortConfig(target_port=80, published_port=8080),)))
    first = start(world, create(world, as_one_off(spec, as_docker=True)))
    second = create(world, as_one_off(replace(spec, name="second"), as_docker=True))
    world.run(1)
    assert now(world, second).status.state is S.READY
    with pytest.raises(ResourceExhausted, match="covey stop once"):
        start(world, second)
    world.report(first, S.COMPLETE)
    start(world, second)
    assert [len(world.service(each.service_id).ports) for each in (first, second)] == [0, 1]


@pytest.mark.parametrize("mode", [PublishMode.HOST, PublishMode.INGRESS])
def test_a_port_of_the_node_is_taken_at_the_start(mode: PublishMode) -> None:
    world = cluster_of("a", "b")
    world.network("ingress", ingress=True)

    def container(name: str, node: str, mode: PublishMode = PublishMode.HOST) -> Task:
        ports = (PortConfig(target_port=80, published_port=8080, publish_mode=mode),)
        spec = replace(PLAIN, name=name, endpoint=EndpointSpec(ports=ports))
        task = create(world, on_node(as_one_off(spec, as_docker=True), node))
        world.run(1)
        assert now(world, task).status.state is S.READY
        return task

    first, second = start(world, container("once", "a", mode)), container("second", "a")
    with pytest.raises(ResourceExhausted, match="covey stop once"):
        start(world, second)
    world.report(first, S.COMPLETE)
    assert start(world, second).status.state is S.RUNNING
    assert start(world, container("third", "b")).status.state is S.RUNNING


def test_a_new_leader_gives_no_container_the_dynamic_port_of_another() -> None:
    world, numbers = cluster_of("a"), set[int]()
    endpoint = EndpointSpec(ports=(PortConfig(target_port=80, publish_mode=PublishMode.HOST),))
    for name in ("first", "second"):
        task = start(
            world, create(world, as_one_off(replace(PLAIN, name=name, endpoint=endpoint), as_docker=True))
        )
        numbers.add(world.service(task.service_id).ports[0].published_port)
        world.new_leader()
    assert len(numbers) == 2


def test_one_that_was_never_started_frees_its_port_at_the_upgrade() -> None:
    world = PlannerCluster()
    world.node("a")
    world.describe("a", feature_level=FEATURE_LEVEL)
    world.network("ingress", ingress=True)
    spec = replace(PLAIN, endpoint=EndpointSpec(ports=(PortConfig(target_port=80, published_port=8080),)))
    task = create(world, as_one_off(spec))
    world.run(1)
    held = replace(world.service(task.service_id), ports=spec.endpoint.ports)  # as release 0.4.0 has left it
    world.write(lambda draft: draft.put(held))
    world.new_leader()
    world.run(1)
    assert not world.service(task.service_id).ports


@pytest.mark.parametrize("before", [None, RestartPolicy(RestartCondition.ON_FAILURE), RestartPolicy()])
def test_the_last_policy_decides_and_starts_nothing_that_has_ended(before: RestartPolicy | None) -> None:
    world = cluster_of("a")
    task = start(world, create(world, as_one_off(PLAIN, restart=before)))
    change(world, task, lambda spec: with_restart(spec, RestartPolicy()))
    assert [each.id for each in world.tasks(task.service_id)] == [task.id]
    end(world, task)
    assert [each.status.state for each in world.live(task.service_id)] == [S.READY]
    change(world, task, lambda spec: with_restart(spec, None))
    change(world, task, lambda spec: with_restart(spec, RestartPolicy()))
    world.new_leader()
    world.run(20)
    assert (world.live(task.service_id), world.service(task.service_id).ended) == ([], True)


def test_its_endpoints_follow_its_networks() -> None:
    world = cluster_of("a")
    network = world.network("back")
    task = start(world, create(world, as_one_off(PLAIN)))
    change(world, task, lambda spec: connected(spec, NetworkAttachmentSpec(network), "back"))
    (endpoint,) = world.tables.find(Endpoint, BY_TASK, task.id)
    assert (endpoint.network_id, endpoint.node_id, endpoint.state.name) == (network, "a", "ACTIVE")
    change(world, task, lambda spec: disconnected(spec, network, "back"))
    assert not world.tables.find(Endpoint, BY_TASK, task.id)
    assert not world.service(task.service_id).virtual_ips
    assert [each.id for each in world.running(task.service_id)] == [task.id]


def test_other_changes_are_refused() -> None:
    world = cluster_of("a")
    task = start(world, create(world, as_one_off(PLAIN)))
    with pytest.raises(InvalidArgument, match="only the name"):
        change(world, task, lambda spec: replace(spec, labels={"a": "b"}))


def test_an_older_client_keeps_the_limits_that_it_does_not_know() -> None:
    world, known = cluster_of("a"), with_limits(as_one_off(PLAIN), memory_bytes=1 << 26)
    whole, sent = with_limits(known, -1, cpu_shares=2), replace(known, name="other")
    id = create(world, whole).service_id
    assert with_unknown_one_off_fields(world.tables, id, sent, 0) == replace(whole, name="other")
    assert with_unknown_one_off_fields(world.tables, id, sent, FEATURE_LEVEL) == sent


def test_a_silent_node_gets_no_new_policy_and_its_task_does_not_count_as_ended() -> None:
    world = cluster_of("a")
    task = start(world, create(world, as_one_off(PLAIN, restart=RestartPolicy())))
    world.silent.add("a")
    world.set_node("a", NodeState.DOWN)
    world.run(5)
    change(world, task, lambda spec: with_restart(spec, None))
    assert len(tasks := world.tasks(task.service_id)) == 2
    assert deciding_task(tasks).id == task.id
    with pytest.raises(FailedPrecondition, match="could run it twice"):
        change(world, task, lambda spec: with_restart(spec, RestartPolicy()))


def test_a_restart_that_waits_names_the_node_with_its_files() -> None:
    world = cluster_of("a", "b")
    task = start(world, create(world, as_one_off(PLAIN, restart=RestartPolicy())))
    world.set_node(task.node_id, availability=Availability.PAUSE)
    end(world, task)
    (waiting,) = world.live(task.service_id)
    assert f"its files are on node {task.node_id}" in waiting.status.err


def test_a_container_that_runs_is_not_removed_after_a_restore_to_before_its_start() -> None:
    world = cluster_of("a")
    task = start(world, create(world, as_one_off(PLAIN)))
    assert task.status.state is S.RUNNING
    world.write(lambda draft: draft.put(replace(world.service(task.service_id), unstarted=True)))
    with pytest.raises(FailedPrecondition, match="running"):
        service_changes.remove_service(Draft(world.tables), task.service_id, "remove")

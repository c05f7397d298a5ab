"""Replicas with a volume of their own: they wait for it, drains spare them, and they get their addresses again."""

from random import Random

import pytest
from msgspec.structs import replace

from covey.derived.waits import service_wait_ns
from covey.model.objects import KINDS, Binding, Endpoint, Node, Task, Volume
from covey.model.project_data import kept_volume_name, with_kept_volumes
from covey.model.specs import FOREVER_NS, ClusterSpec, DataWait, ServiceSpec
from covey.model.states import Availability, NodeState, TaskState, UpdateState
from covey.model.updates.stable_revision import stable_revision
from manager.control.dryrun.node_plan import plan_node_update
from manager.control.nodes import update_node
from manager.control.services.volume_notes import volume_warnings
from manager.control.volumes.empty_start import start_empty
from manager.store.tables import Tables
from manager.store.view import BY_TASK
from tests.support.planners.data_cluster import NEW_CLUSTER, DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

OWN = mount("data-{{.Task.Slot}}")
THREE = spec_with(FRESH, ["replicas=3", "sharing=separate"])
SECOND_NS = 10**9


class Members(DataCluster):
    def __init__(self, words: str = "", subnet: str = "10.5.0.0/24", **options) -> None:
        super().__init__(**options)
        self.network("back", subnet)
        self.words = f"replicas=3 networks=back {words}"
        self.id = self.deploy("db", self.words, OWN)
        self.first = self.addresses()
        assert len(self.first) >= 3

    def addresses(self) -> dict[int, str]:
        found = ((task, self.tables.find(Endpoint, BY_TASK, task.id)) for task in self.running(self.id))
        return {task.slot: each.addresses[0] for task, (each,) in found if not each.standby}

    def drain(self, *names: str) -> None:
        for name in names:
            self.set_node(name, availability=Availability.DRAIN)
        self.run(2)

    def activate(self, name: str) -> None:
        self.set_node(name, NodeState.READY, availability=Availability.ACTIVE)
        self.run(2)

    def harms(self, name: str, **fields: int) -> list[str]:
        node = self.tables.get(Node, name)
        spec = replace(node.spec, availability=Availability.DRAIN, **fields)
        copy = Tables(self.tables.index, (each for kind in KINDS for each in self.tables.all(kind)))
        plan = plan_node_update(
            copy,
            lambda draft: update_node(draft, name, node.meta.version, spec),
            Random(1),
            self.now_ns(),
            lambda: False,
        )
        return [text for each in plan.services for text in each.tasks.harms if "quorum" in text]

    def add_others(self, replicas: int) -> str:
        id = self.create(spec_with(replace(FRESH, name="web"), [f"replicas={replicas}", "networks=back"]))
        self.run(1)
        return id


@pytest.mark.parametrize(
    ("cluster", "spec", "wait_ns"),
    [
        (NEW_CLUSTER, with_mounts(THREE, OWN), FOREVER_NS),
        (NEW_CLUSTER, with_mounts(THREE, replace(OWN, read_only=True)), 120 * SECOND_NS),
        (NEW_CLUSTER, with_kept_volumes(THREE, {"/a": kept_volume_name("web", "/a", "1")}), 120 * SECOND_NS),
        (NEW_CLUSTER, with_mounts(spec_with(THREE, ["data-wait=1s"]), OWN), SECOND_NS),
        (ClusterSpec(data_wait=DataWait(SECOND_NS, SECOND_NS)), with_mounts(THREE, OWN), SECOND_NS),
        (ClusterSpec(data_wait=DataWait()), with_mounts(THREE, OWN), FOREVER_NS),
    ],
)
def test_a_member_waits_like_a_single_replica(cluster: ClusterSpec, spec: ServiceSpec, wait_ns: int) -> None:
    assert service_wait_ns(DataCluster(cluster).tables, spec) == wait_ns


def test_a_member_returns_after_long_maintenance() -> None:
    cluster = Members()
    assert cluster.harms("a") == []
    cluster.drain("a")
    cluster.wait(300)
    assert sorted(cluster.where(cluster.id)) == ["b", "c"]
    cluster.activate("a")
    assert cluster.addresses() == cluster.first


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
@pytest.mark.parametrize(("end", "left"), [("deadline", "c"), ("return", "ac"), ("cancel", "bc")])
def test_a_drain_keeps_a_member_while_another_is_missing(order: str, end: str, left: str) -> None:
    cluster = Members(f"order={order}")
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(1)
    assert cluster.harms("b") == [
        "draining b leaves db with 1 of 3 replicas, so it may lose its quorum; while a replica is missing, those on b "
        "keep running until the drain deadline (1m); to cancel the drain: covey node update --availability active b"
    ]
    assert "stop at once" in cluster.harms("b", drain_deadline_ns=0)[0]
    assert cluster.harms("a") == []
    before = {task.id for task in cluster.running(cluster.id)}
    cluster.drain("b")
    cluster.wait(40)
    assert sorted(cluster.where(cluster.id)) == ["b", "c"]
    if end == "deadline":
        cluster.wait(20)
    else:
        cluster.activate("a" if end == "return" else "b")
    assert sorted(cluster.where(cluster.id)) == list(left)
    assert {task.id for task in cluster.running(cluster.id)} <= before


def test_two_drains_at_once_stop_one_member() -> None:
    cluster = Members()
    cluster.drain("a", "b")
    assert len(cluster.where(cluster.id)) == 2


def test_the_plan_warns_of_two_members_on_one_node() -> None:
    cluster = Members("replicas=4")
    nodes = cluster.where(cluster.id)
    assert "2 of 4 replicas" in cluster.harms(max(nodes, key=nodes.count))[0]


@pytest.mark.parametrize("how", ["stop", "scale", "remove"])
def test_addresses_outlive_the_tasks_and_others_leave_them_free(how: str) -> None:
    cluster = Members()
    {"stop": cluster.stop, "scale": lambda id: cluster.scale(id, 0), "remove": cluster.remove}[how](
        cluster.id
    )
    cluster.run(2)
    assert not cluster.addresses()
    cluster.new_leader()
    cluster.add_others(5)
    if how == "remove":
        cluster.id = cluster.deploy("db", cluster.words, OWN)
    cluster.stop(cluster.id, False)
    cluster.scale(cluster.id, 3)
    cluster.run(2)
    assert cluster.addresses() == cluster.first


@pytest.mark.parametrize("words", ["", "image=web:2", "image=web:2 parallelism=0"])
def test_addresses_pass_on_after_crashes_and_updates(words: str) -> None:
    cluster = Members()
    before = cluster.running(cluster.id)
    if words:
        cluster.change(cluster.id, words)
    else:
        cluster.crash(cluster.id)
    cluster.run(10)
    assert {task.id for task in cluster.running(cluster.id)} != {task.id for task in before}
    assert cluster.addresses() == cluster.first


def test_a_deploy_warns_if_volumes_have_returned_without_their_addresses() -> None:
    cluster = Members()
    spec = stable_revision(cluster.tables, cluster.service(cluster.id)).spec
    cluster.remove(cluster.id)
    cluster.run(2)
    assert "new addresses" not in str(volume_warnings(cluster.tables, spec, None))
    for volume in list(cluster.tables.all(Volume)):
        cluster.restore_volume(volume.home, volume.name)
    for binding in list(cluster.tables.all(Binding)):
        cluster.write(lambda draft, id=binding.id: draft.delete(Binding, id))
    assert "get new addresses" in str(volume_warnings(cluster.tables, spec, None))


def test_an_address_is_not_reserved() -> None:
    cluster = Members(subnet="10.5.0.0/28")
    cluster.stop(cluster.id)
    cluster.run(2)
    web = cluster.add_others(11)
    assert len(cluster.running(web)) == 11
    for task in cluster.running(web)[:3]:
        cluster.report(task, TaskState.FAILED)
    cluster.scale(web, 8)
    cluster.stop(cluster.id, False)
    cluster.run(10)
    assert len(cluster.addresses()) == 3
    assert cluster.addresses() != cluster.first


def test_the_address_leaves_a_silent_node_with_its_slot() -> None:
    cluster = Members("data-wait=1s")
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(5)
    assert "a" not in cluster.where(cluster.id)
    assert cluster.addresses() == cluster.first


def test_an_update_that_turns_to_start_first_takes_other_addresses() -> None:
    cluster = Members()
    cluster.holds = lambda task, state: state is TaskState.READY
    cluster.change(cluster.id, "image=web:2")
    cluster.run(1)
    assert any(each.standby for each in cluster.tables.all(Endpoint))
    cluster.change(cluster.id, "order=start-first")
    cluster.run(1)
    cluster.holds = lambda task, state: False
    cluster.run(30)
    assert cluster.service(cluster.id).update_status.state is UpdateState.COMPLETED
    assert len({*cluster.addresses().values(), *cluster.first.values()}) == 6


def test_tasks_from_before_the_upgrade_pass_their_addresses_on() -> None:
    cluster = Members()
    for binding in list(cluster.tables.all(Binding)):
        cluster.write(lambda draft, binding=binding: draft.put(replace(binding, addresses=())))
    cluster.new_leader()
    cluster.crash(cluster.id)
    cluster.run(10)
    assert cluster.addresses() == cluster.first


@pytest.mark.parametrize("lost", "abc")
@pytest.mark.parametrize("returns", [False, True])
def test_an_update_begins_with_the_member_whose_node_is_down(lost: str, returns: bool) -> None:
    """Stopping another one would take the quorum, and the replacement may need the new settings."""
    cluster = Members()
    before = {task.id for task in cluster.running(cluster.id) if task.node_id != lost}
    cluster.set_node(lost, NodeState.DOWN)
    cluster.run(2)
    old = {task.id for task in cluster.tables.all(Task)}
    cluster.change(cluster.id, "image=db:2")
    cluster.run(10)
    assert before <= {task.id for task in cluster.running(cluster.id)}
    if returns:
        cluster.activate(lost)
    else:
        cluster.write(lambda draft: start_empty(draft, cluster.id))
    cluster.run(30)
    new = [task for task in cluster.tables.all(Task) if task.id not in old]
    assert [(task.revision_id, task.status.state) for task in new] == [
        (cluster.revision(cluster.id).id, TaskState.RUNNING)
    ] * 3

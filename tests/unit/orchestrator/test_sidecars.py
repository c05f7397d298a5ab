"""A sidecar and its owner are placed, drained and moved together."""

import pytest
from msgspec.structs import replace

from covey.errors import Refused
from covey.model.data_reports import left_data
from covey.model.objects import Node
from covey.model.specs import DnsConfig
from covey.model.states import Availability, NodeState, TaskState
from covey.validation.validate import check_service
from manager.backups.restore_target import target_at
from manager.control.services.changes import create_service, update_service
from manager.control.volumes.empty_start import start_empty
from manager.control.volumes.move_plan import plan_drain, plan_moves
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.scenario import FRESH, spec_with


def spec(name: str, words: str = ""):
    return spec_with(replace(FRESH, name=name), words.split())


class Pair(MovingCluster):
    def __init__(self, vpn: str = "", app: str = "", on: str = "abc") -> None:
        super().__init__()
        self.only(*on)
        self.app, self.vpn = self.create(spec("app", f"network-of=vpn {app}")), self.create(spec("vpn", vpn))
        self.run(2)
        self.only(*"abc")

    def node_of_both(self) -> str:
        (owner,), (sidecar,) = self.running(self.vpn), self.running(self.app)
        assert (sidecar.owner_id, sidecar.node_id) == (owner.id, owner.node_id)
        return owner.node_id


@pytest.mark.parametrize("node", "abc")
def test_the_first_task_of_the_owner_goes_where_its_sidecar_may_run(node: str) -> None:
    pair = Pair(app=f"constraint=node.hostname=={node}")
    assert (pair.node_of_both(), len(pair.tasks(pair.vpn))) == (node, 1)


def test_the_reason_of_a_sidecar_is_about_the_node_of_its_owner() -> None:
    pair = Pair("constraint=node.hostname==b")
    other = spec("other", "network-of=vpn")
    id = pair.create(
        replace(other, task=replace(other.task, container=replace(other.task.container, privileged=True)))
    )
    pair.run(3)
    assert "b does not allow --privileged" in pair.live(id)[0].status.err


def test_a_dump_is_refused_while_the_other_would_keep_its_task_from_running() -> None:
    pair = Pair("volume=keys", "volume=data", on="c")

    def obstacle(name: str) -> str:
        target = target_at(pair.tables, name, pair.service(getattr(pair, name)), "1")
        return target.partner_obstacle(pair.tables, pair.tables.get(Node, "a"))

    pair.set_node("c", NodeState.DOWN)
    pair.run(2)
    assert "restore that first" in obstacle("app")
    assert "covey service stop app" in obstacle("vpn")
    pair.stop(pair.app)
    pair.stop(pair.vpn)
    pair.run(2)
    assert (obstacle("vpn"), obstacle("app")) == ("", "its main service vpn is not running; start that first")


def test_the_reservations_of_both_count() -> None:
    pair = Pair("cpus=1.5", "cpus=1")
    assert "needs 2.5 cpus" in pair.live(pair.vpn)[0].status.err
    assert "needs the network of vpn, which is not running" in pair.live(pair.app)[0].status.err
    pair.change(pair.app, "cpus=0.5")
    pair.wait(10)
    assert pair.node_of_both()


@pytest.mark.parametrize("updated", ["vpn", "app"])
def test_each_is_updated_on_a_node_that_they_fill(updated: str) -> None:
    pair = Pair("cpus=1 constraint=node.hostname==b", "cpus=1")
    pair.change(getattr(pair, updated), "image=new:2")
    pair.wait(30)
    assert pair.node_of_both() == "b"
    assert (len(pair.tasks(pair.vpn)), len(pair.tasks(pair.app))) == (1 + (updated == "vpn"), 2)


def test_a_sidecar_starts_again_with_its_owner_whatever_its_restart_policy() -> None:
    pair = Pair(app="restart=none")
    pair.crash(pair.vpn)
    pair.new_leader()
    pair.wait(20)
    assert pair.node_of_both()
    assert [task.quick_ends for task in pair.tasks(pair.app)] == [0, 0]


@pytest.mark.parametrize("end", ["crash", "update"])
def test_a_sidecar_that_has_completed_runs_once_for_each_task_of_its_owner(end: str) -> None:
    pair = Pair(app="restart=none")
    pair.report(pair.running(pair.app)[0], TaskState.COMPLETE)
    pair.wait(10)
    assert not pair.live(pair.app)
    pair.crash(pair.vpn) if end == "crash" else pair.change(pair.vpn, "image=new:2")
    pair.wait(30)
    assert pair.node_of_both()
    assert len(pair.tasks(pair.app)) == 2


def test_the_owner_moves_for_a_sidecar_only_if_that_helps() -> None:
    pair = Pair(on="a")
    pair.create(spec("other", "network-of=vpn constraint=node.hostname==d"))
    pair.wait(10)
    assert (pair.node_of_both(), len(pair.tasks(pair.vpn))) == ("a", 1)
    pair.node("d")
    pair.describe("d", feature_level=5)
    pair.wait(20)
    assert (pair.node_of_both(), len(pair.tasks(pair.vpn))) == ("d", 2)


@pytest.mark.parametrize("loss", [{"availability": Availability.DRAIN}, {"state": NodeState.DOWN}])
def test_both_leave_a_lost_node(loss: dict) -> None:
    pair = Pair(on="c")
    pair.set_node("c", **loss)
    pair.run(3)
    assert pair.node_of_both() != "c"


@pytest.mark.parametrize("with_data", ["vpn", "app"])
def test_both_wait_for_the_data_of_either_and_go_on_untouched(with_data: str) -> None:
    pair = Pair(**{with_data: "volume=data"}, on="c")
    before = [pair.running(id)[0].id for id in (pair.vpn, pair.app)]
    pair.set_node("c", NodeState.DOWN)
    pair.wait(600)
    pair.set_node("c", NodeState.READY)
    pair.run(2)
    assert [task.id for id in (pair.vpn, pair.app) for task in pair.live(id)] == before


@pytest.mark.parametrize("loss", [{"availability": Availability.DRAIN}, {"state": NodeState.DOWN}])
@pytest.mark.parametrize("wait", ["30s", "forever"])
def test_both_go_on_once_the_sidecar_has_given_up_its_data(loss: dict, wait: str) -> None:
    pair = Pair(app=f"volume=data data-wait={wait}", on="c")
    pair.set_node("c", **loss)
    pair.run(5)
    assert pair.waiting(pair.app)
    if wait == "forever":
        pair.call(lambda draft: start_empty(draft, pair.app))
    pair.wait(50)
    assert pair.node_of_both() != "c"
    assert left_data(pair.running(pair.app)[0])


def test_a_stopped_owner_does_not_use_up_the_data_wait() -> None:
    pair = Pair(app="volume=data data-wait=5s", on="c")
    pair.create(spec("load", "replicas=3 constraint=node.hostname==c"))
    pair.stop(pair.vpn)
    pair.wait(60)
    assert [(t.status.state, t.missing_data) for t in pair.live(pair.app)] == [(TaskState.PENDING, None)]
    pair.stop(pair.vpn, stopped=False)
    pair.run(3)
    assert pair.node_of_both() == "c"


@pytest.mark.parametrize(
    ("vpn", "app", "moved"),
    [
        ("volume=data", "", {"data"}),
        ("", "volume=data", {"data"}),
        ("", "volume=data data-wait=0s", {"data"}),
        ("volume=keys", "volume=data", {"data", "keys"}),
        ("volume=data", "volume=files", {"data", "files"}),
    ],
)
def test_a_move_takes_both_and_all_their_volumes(vpn: str, app: str, moved: set[str]) -> None:
    pair = Pair(f"cpus=1 {vpn}", f"cpus=1 {app}", on="c")
    assert [set(each.volumes) for each in plan_drain(pair.tables, "c", {})] == [moved]
    assert set(pair.move("b").volumes) == moved
    pair.run(3)
    assert pair.node_of_both() == "b"
    assert not any(left_data(task) for id in (pair.vpn, pair.app) for task in pair.tasks(id))


def test_no_volume_moves_to_where_the_other_cannot_run() -> None:
    for words in (
        ("constraint=node.hostname==c", "volume=data"),
        ("volume=data", "constraint=node.hostname==c"),
    ):
        with pytest.raises(Refused, match="node b cannot run vpn"):
            plan_moves(Pair(*words).tables, ["data"], "b")


def test_services_with_data_on_two_nodes_become_a_pair_by_a_move() -> None:
    cluster = MovingCluster()
    app = cluster.deploy_on_c("app")
    vpn = cluster.create(spec("vpn", "volume=keys constraint=node.hostname==a"))
    cluster.run(1)
    cluster.change(app, "network-of=vpn")
    cluster.run(5)
    assert "network of vpn, which is on node a" in cluster.waiting(app)[0].status.err
    assert (cluster.where(vpn), cluster.where(app)) == (["a"], ["c"])
    cluster.move("a")
    assert cluster.where(app) == ["a"]


@pytest.mark.parametrize(
    ("name", "words", "said"),
    [
        ("vpn", "replicas=2", "has 2 replicas"),
        ("vpn", "order=start-first", "start-first"),
        ("app", "replicas=2", "has 2 replicas"),
        ("app", "networks=x", "has networks"),
        ("new", "network-of=app", "app is a sidecar itself"),
        ("new", "network-of=new", "this service itself"),
        ("new", "network-of=nosuch", "there is no service 'nosuch'"),
        ("new", "network-of=vpn mode=global", "is a global service"),
    ],
)
def test_what_is_no_pair_is_refused(name: str, words: str, said: str) -> None:
    pair = Pair()

    def ask(draft) -> None:
        if name == "new":
            check_service(spec(name, words))
            create_service(draft, spec(name, words), pair.rng)
        else:
            id = getattr(pair, name)
            check_service(wanted := spec_with(pair.revision(id).spec, words.split()))
            update_service(draft, id, pair.service(id).meta.version, wanted, pair.rng)

    with pytest.raises(Refused, match=said):
        pair.call(ask)


def test_the_sidecar_of_a_possible_vpn_is_refused_until_that_has_dns_servers() -> None:
    cluster = MovingCluster()
    plain, app = spec("vpn"), spec("app", "network-of=vpn")
    leaking = replace(plain.task.container, capability_add=("NET_ADMIN",))
    id = cluster.create(replace(plain, task=replace(plain.task, container=leaking)))

    def update(dns: DnsConfig | None) -> None:
        wanted = replace(plain, task=replace(plain.task, container=replace(leaking, dns=dns)))
        version = cluster.service(id).meta.version
        cluster.call(lambda draft: update_service(draft, id, version, wanted, cluster.rng))

    with pytest.raises(Refused, match=r"vpn has no DNS servers.*--dns-add"):
        cluster.call(lambda draft: create_service(draft, app, cluster.rng))
    update(DnsConfig(("10.64.0.1",)))
    cluster.call(lambda draft: create_service(draft, app, cluster.rng))
    with pytest.raises(Refused, match="vpn has no DNS servers"):
        update(None)

"""What `covey cluster patch` makes of a cluster: quorums, databases that a reboot loses, and what serves."""

import pytest
from msgspec.structs import replace

from cli.hosts.reboot_rules import (
    ClusterState,
    catching_up,
    harms_after,
    lacking_replicas,
    lost_databases,
    move_text,
    not_serving_again,
    quorum_obstacles,
    quorum_pauses,
    serving,
    start_failure,
    tasks_left,
)
from cli.hosts.upgrade_order import why_not_back
from covey.client.views import (
    ClusterStatus,
    ManagerStatus,
    NodePlan,
    Plan,
    Reachability,
    ServiceDetail,
    ServicePlan,
)
from covey.model.objects import MountInspection, Node, Service, Task, TaskStatus
from covey.model.specs import Mount
from covey.model.standbys import StandbyStatus
from covey.model.states import Availability, MountKind, NodeState, TaskState
from covey.model.volume_moves import PlannedMove
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

PGDATA = "/var/lib/postgresql/data"
MEMBER = mount("data-{{.Task.Slot}}")


def look(cluster: DataCluster, managers: str = "a", lost: str = "", store: str = "raft") -> ClusterState:
    reach = {False: Reachability.REACHABLE, True: Reachability.UNREACHABLE}
    listed = tuple(ManagerStatus(id, id, voter=True, reachability=reach[id in lost]) for id in managers)
    tables = cluster.tables
    services = [ServiceDetail(each, cluster.revision(each.id)) for each in tables.all(Service)]
    return ClusterState(
        list(tables.all(Node)), ClusterStatus(listed, store=store), services, list(tables.all(Task))
    )


def node(state: ClusterState, id: str) -> Node:
    return state.node(Node(id=id))


def test_no_manager_is_rebooted_while_another_one_is_unreachable() -> None:
    state = look(DataCluster(), "ab", lost="b")
    assert [quorum_obstacles(state, node(state, id)) for id in "abc"] == [
        ["another manager is unreachable (b)"],
        [],
        [],
    ]


@pytest.mark.parametrize(
    ("managers", "store", "pauses"),
    [
        ("a", "raft", 1),
        ("ab", "raft", 1),
        ("abc", "raft", 0),
        ("b", "raft", 0),
        ("a", "etcd", 1),
        ("ab", "etcd", 0),
    ],
)
def test_the_pause_of_few_managers_is_announced(managers: str, store: str, pauses: int) -> None:
    state = look(DataCluster(), managers, store=store)
    assert len(quorum_pauses(state, node(state, "a"))) == pauses


@pytest.mark.parametrize(
    ("replicas", "nodes", "pauses"), [(1, "c", 1), (2, "bc", 1), (3, "abc", 0), (3, "c", 1)]
)
def test_the_pause_of_few_members_is_announced(replicas: int, nodes: str, pauses: int) -> None:
    cluster = DataCluster()
    cluster.only(*nodes)
    cluster.deploy("etcd", f"replicas={replicas}", MEMBER)
    state = look(cluster)
    assert quorum_obstacles(state, node(state, "c")) == []
    assert len(quorum_pauses(state, node(state, "c"))) == pauses


def test_a_member_that_is_missing_elsewhere_is_an_obstacle_also_after_the_drain() -> None:
    cluster = DataCluster()
    cluster.deploy("etcd", "replicas=3", MEMBER)
    state = look(cluster)
    assert tasks_left(state, node(state, "c")) == 1
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(2)
    state = look(cluster)
    assert (tasks_left(state, node(state, "c")), quorum_obstacles(state, node(state, "c"))) == (0, [])
    assert quorum_obstacles(state, node(state, "b")) == ["etcd lacks 1 of its 3 members on other nodes"]
    cluster.set_node("b", NodeState.DOWN)
    cluster.run(2)
    state = look(cluster)
    assert quorum_obstacles(state, node(state, "c"))


def test_all_that_served_must_serve_again_unless_people_have_ended_it() -> None:
    cluster = DataCluster()
    database = cluster.deploy_on_c()
    for name, word in (("agent", "mode=global"), ("broken", "constraint=node.hostname==x")):
        cluster.create(spec_with(replace(FRESH, name=name), [word]))
    cluster.run(2)
    before = serving(look(cluster))
    assert not_serving_again(look(cluster), before) == []
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(2)
    assert not_serving_again(look(cluster), before) == ["agent (2 of 3)", "db (0 of 1)", "load-db (0 of 3)"]
    cluster.stop(database)
    cluster.scale(next(each.id for each in cluster.tables.all(Service) if each.name == "load-db"), 0)
    assert not_serving_again(look(cluster), before) == ["agent (2 of 3)"]


def volume(source: str, target: str, **options: str) -> Mount:
    return Mount(MountKind.VOLUME, source, target, volume_options=options)


def lost_with(image: str, *mounts: Mount, declared: str = "", found_at: str = "") -> bool:
    cluster = DataCluster()
    cluster.only("c")
    spec = with_mounts(
        spec_with(replace(FRESH, name="db", backup_database=declared), [f"image={image}"]), *mounts
    )
    service = cluster.create(spec)
    cluster.run(2)
    (task,) = cluster.running(service)
    if found_at:
        seen = MountInspection((found_at,), runs_server=True)
        status = replace(task.status, database="PostgreSQL", inspection=seen)
        cluster.write(lambda draft: draft.put(replace(task, status=status)))
    state = look(cluster)
    assert lost_databases(state, node(state, "a")) == {}
    return "db" in lost_databases(state, node(state, "c"))


@pytest.mark.parametrize(
    ("image", "mounts", "is_lost"),
    [
        ("postgres:17", (), True),
        ("postgres:17", (volume("", PGDATA),), True),
        ("postgres:17", (volume("db-{{.Task.ID}}", PGDATA),), True),
        ("postgres:17", (volume("db", PGDATA, type="tmpfs", device="tmpfs"),), True),
        ("postgres:17", (volume("", PGDATA), volume("dumps", "/dumps")), True),
        ("postgres:17", (volume("dumps", "/dumps"),), True),
        ("own:1", (volume("", PGDATA),), True),
        ("postgres:17", (volume("db", PGDATA), volume("", "/tmp")), False),
        ("postgres:17", (Mount(MountKind.BIND, "/srv/db", PGDATA),), False),
        ("postgres:18", (volume("db", "/var/lib/postgresql"),), False),
        ("web:1", (volume("", "/cache"),), False),
    ],
)
def test_a_database_is_lost_unless_its_files_outlast_a_reboot(
    image: str, mounts: tuple[Mount, ...], is_lost: bool
) -> None:
    assert lost_with(image, *mounts) is is_lost


def test_declarations_and_what_the_node_has_found_count() -> None:
    assert lost_with("own:1", declared="postgres")
    assert not lost_with("postgres:17", volume("db", "/elsewhere"), found_at="/elsewhere")
    assert lost_with("own:1", volume("db", "/pg", type="tmpfs", device="tmpfs"), found_at="/pg")


def test_a_node_is_back_only_with_another_boot_id() -> None:
    cluster = DataCluster()
    cluster.describe("c", boot_id="kernel-1 run-2")
    state = look(cluster)
    assert why_not_back(node(state, "c"), state.status, old_boot_id="kernel-1") == "it has not rebooted"
    assert why_not_back(node(state, "c"), state.status, old_boot_id="kernel-0") == ""


def test_standbys_are_waited_for_while_they_can_catch_up() -> None:
    standbys = [
        StandbyStatus("good", node_id="b", equal_at_ns=1),
        StandbyStatus("late", node_id="b", equal_at_ns=1, is_late=True),
        StandbyStatus("new", node_id="b"),
        StandbyStatus("full", node_id="b", fault="the disk is full"),
        StandbyStatus("lone", fault="add a node"),
    ]
    assert catching_up(standbys, with_faults=True) == ["full", "late", "new"]
    assert catching_up(standbys, with_faults=False) == ["late", "new"]


def test_a_service_that_moves_is_not_planned_to_be_down() -> None:
    cluster = DataCluster()
    move = PlannedMove(to_node_id="b", service_ids=(cluster.deploy("db", "", mount("db")), "removed"))
    drain = NodePlan(tuple(ServicePlan(name=e, tasks=Plan(harms=(f"{e} is down",))) for e in ("db", "wiki")))
    assert move_text(look(cluster), move) == "db to the standby on b"
    assert harms_after(look(cluster), drain, [move]) == ["wiki is down"]


def test_only_repeated_failures_of_one_slot_since_a_move_undo_it() -> None:
    cluster = DataCluster()
    id = cluster.deploy("db", "", mount("db"))
    state, status = look(cluster), TaskStatus(state=TaskState.REJECTED, err="no such folder")
    first, *others = (Task(id=each, service_id=id, slot=1, node_id="b", status=status) for each in "123")

    def failure(task: Task) -> str:
        state.tasks = [task, *others]
        return start_failure(state, PlannedMove(to_node_id="b"), [id], ["old"])

    assert failure(first) == "db does not start on b: no such folder"
    for change in (
        {"id": "old"},
        {"slot": 2},
        {"node_id": "a"},
        {"status": TaskStatus(state=TaskState.SHUTDOWN)},
    ):
        assert failure(replace(first, **change)) == ""


def test_what_does_not_serve_before_a_run_is_named() -> None:
    cluster = DataCluster()
    cluster.only("c")
    cluster.deploy("db", "", mount("db"))
    assert lacking_replicas(look(cluster)) == []
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    assert lacking_replicas(look(cluster)) == ["db (0 of 1)"]

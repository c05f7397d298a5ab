"""A service stays with the folder that it writes to, and services that share new volumes begin on one node."""

from itertools import permutations

import pytest
from msgspec.structs import replace

from covey.model.project_data import with_label
from covey.model.specs import Mount, ServiceSpec
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import Availability, MountKind, NodeState, TaskState
from covey.model.volumes import FOLDERS_LABEL
from manager.volumes.data_notes import left_notes
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.scenario import FRESH, spec_with

FOLDER = Mount(MountKind.BIND, "/srv/shop/pgdata", "/data")


def member(name: str, words: str, *mounts: Mount) -> ServiceSpec:
    spec = spec_with(replace(FRESH, name=name, labels={NAMESPACE_LABEL: "shop"}), words.split())
    return with_mounts(spec, *mounts)


@pytest.mark.parametrize("is_written", [True, False])
def test_a_slot_stays_with_its_folder_if_it_has_written_to_it(is_written: bool) -> None:
    cluster = DataCluster()
    cluster.writes = lambda _task, _mount: is_written
    id = cluster.deploy_on_c("db", "", FOLDER)
    cluster.report_volumes("c")
    cluster.stop(id)
    cluster.run(1)
    cluster.new_leader()
    cluster.only("a", "b")
    cluster.stop(id, stopped=False)
    cluster.run(2)
    cluster.only("a", "b", "c")
    cluster.run(2)
    assert cluster.where(id) == ["c" if is_written else "a"]


def test_a_running_task_is_bound_to_its_folder_without_being_replaced() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "sharing=separate", FOLDER)
    before = [each.id for each in cluster.running(id)]
    assert cluster.homes(FOLDER.source) == {}
    cluster.change(id, "sharing=")
    cluster.run(1)
    assert [each.id for each in cluster.running(id)] == before
    cluster.set_node("c", NodeState.DOWN)
    cluster.run(2)
    assert (cluster.homes(FOLDER.source), len(cluster.waiting(id))) == ({"db/1": "c"}, 1)


def test_a_folder_of_a_removed_service_is_not_given_up_with_a_task_that_never_starts() -> None:
    cluster, spec = DataCluster(), member("db", "", FOLDER)
    id = cluster.create(spec)
    cluster.run(3)
    assert cluster.where(id) == ["a"]
    cluster.remove(id)
    cluster.wait(20)
    cluster.holds = lambda task, state: state is TaskState.PREPARING
    id = cluster.create(spec)
    cluster.run(1)
    cluster.set_node("a", availability=Availability.DRAIN, deadline_s=0.2)
    cluster.wait(20)
    (task,) = cluster.waiting(id)
    assert "folder /srv/shop/pgdata is on node a" in task.status.err


def test_a_task_waits_for_its_folder_until_its_data_wait_is_over() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "", FOLDER)
    cluster.set_node("c", NodeState.DOWN)
    cluster.wait(300)
    (task,) = cluster.waiting(id)
    assert "folder /srv/shop/pgdata is on node c" in task.status.err
    assert "covey volume" not in task.status.err
    cluster.update(
        id,
        lambda spec: replace(
            spec, task=replace(spec.task, placement=replace(spec.task.placement, data_wait_ns=0))
        ),
    )
    cluster.wait(10)
    assert cluster.where(id) in (["a"], ["b"])
    (note,) = left_notes(cluster.tables, cluster.service(id), cluster.tasks(id))
    assert "its earlier data was on node c; to switch back, give it the constraint node.hostname==c" in note


def test_the_folder_of_another_service_does_not_part_a_task_from_its_volume() -> None:
    cluster = DataCluster()
    db = cluster.deploy_on_c("db")
    cluster.deploy("web", "constraint=node.hostname==a", FOLDER)
    cluster.update(db, lambda spec: with_mounts(spec, mount("data"), FOLDER))
    cluster.wait(10)
    assert cluster.where(db) == ["c"]


def start(cluster: DataCluster, *specs: ServiceSpec) -> dict[str, list[str]]:
    ids = {spec.name: cluster.create(spec) for spec in specs}
    cluster.run(2)
    return {name: cluster.where(id) for name, id in ids.items()}


@pytest.mark.parametrize("reads", [False, True])
@pytest.mark.parametrize("constraint", ["", "constraint=node.hostname==b"])
def test_services_that_share_new_volumes_begin_on_one_node(reads: bool, constraint: str) -> None:
    specs = (
        member("app", "", mount("static")),
        member("certs", constraint, mount("certs")),
        member("proxy", "", mount("static", read_only=reads), mount("certs", read_only=reads)),
    )
    for order in permutations(specs):
        places = list(start(DataCluster(), *order).values())
        assert places == [["b"] if constraint else places[0]] * 3
        assert places[0]


def test_the_services_of_a_project_that_share_a_folder_begin_on_one_node() -> None:
    specs = (with_label(member(name, "", FOLDER), FOLDERS_LABEL, "/data") for name in ("app", "worker"))
    assert start(DataCluster(), *specs) == {"app": ["a"], "worker": ["a"]}


def test_a_new_volume_begins_where_its_partners_have_data() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c("old", "", mount("static"))
    places = start(
        cluster,
        member("certs", "", mount("certs")),
        member("proxy", "replicas=1", mount("static"), mount("certs")),
    )
    assert places == {"certs": ["c"], "proxy": ["c"]}


def test_constraints_part_services_and_others_are_spread() -> None:
    places = start(
        DataCluster(),
        member("one", "constraint=node.hostname==a", mount("data")),
        member("two", "constraint=node.hostname==b", mount("data")),
        member("alone", "", mount("own")),
    )
    assert places == {"one": ["a"], "two": ["b"], "alone": ["c"]}

"""While `covey cluster patch` reboots a node, every task with data there waits for it."""

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition
from covey.model.objects import Node, NodeReboot
from covey.model.specs import Mount
from covey.model.states import Availability, MountKind, NodeState
from manager.control.nodes import check_one_reboot, update_node
from manager.control.volumes.empty_start import start_empty
from manager.store.draft import Draft
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import FRESH, spec_with

FOLDER = Mount(MountKind.BIND, "/srv/data", "/data")
REBOOT = NodeReboot(Availability.PAUSE, "boot-1")


def node_c(cluster: DataCluster) -> Node:
    node = cluster.tables.get(Node, "c")
    assert node is not None
    return node


def update_c(
    cluster: DataCluster, availability: Availability, reboot: NodeReboot | None = None, *, ends: bool = False
) -> None:
    node = node_c(cluster)
    spec = replace(node.spec, availability=availability)
    cluster.write(
        lambda draft: update_node(draft, "c", node.meta.version, spec, reboot=reboot, ends_reboot=ends)
    )
    cluster.run(2)


def on_c(words: str, *mounts: Mount) -> tuple[DataCluster, str]:
    cluster = DataCluster()
    cluster.only("c")
    service = cluster.deploy("db", words, *mounts)
    cluster.only("a", "b", "c")
    return cluster, service


def reboot_slowly(cluster: DataCluster) -> None:
    assert cluster.risks_of(lambda: update_c(cluster, Availability.DRAIN, REBOOT)) == []
    cluster.set_node("c", NodeState.DOWN)
    cluster.new_leader()
    cluster.wait(600)


def come_back(cluster: DataCluster) -> None:
    cluster.set_node("c", NodeState.READY)
    update_c(cluster, Availability.ACTIVE, REBOOT)
    update_c(cluster, Availability.ACTIVE, ends=True)


@pytest.mark.parametrize(
    "data", [(mount("data"),), (FOLDER,), (FOLDER, mount("data"))], ids=["volume", "folder", "both"]
)
@pytest.mark.parametrize("words", ["", "data-wait=0s", "data-wait=10s", "replicas=2", "order=start-first"])
def test_tasks_wait_for_their_data_whatever_their_data_wait(words: str, data: tuple[Mount, ...]) -> None:
    cluster, service = on_c(words, *data)
    before = cluster.where(service)
    reboot_slowly(cluster)
    assert (cluster.where(service), len(cluster.waiting(service))) == ([], len(before))
    come_back(cluster)
    assert cluster.where(service) == before
    assert [task.missing_data for task in cluster.live(service)] == [None] * len(before)


def test_a_task_with_a_folder_stops_before_the_deadline() -> None:
    cluster, service = on_c("", FOLDER)
    update_c(cluster, Availability.DRAIN, REBOOT)
    assert cluster.running(service) == []
    assert "folder /srv/data is on node c (drained)" in cluster.waiting(service)[0].status.err


@pytest.mark.parametrize(
    "bound", [replace(FOLDER, read_only=True), replace(FOLDER, source="/run/docker.sock")]
)
def test_a_bind_mount_without_data_keeps_no_task(bound: Mount) -> None:
    cluster, service = on_c("", bound)
    reboot_slowly(cluster)
    assert cluster.where(service) in (["a"], ["b"])


def test_an_owner_waits_for_the_folder_of_its_sidecar() -> None:
    cluster = DataCluster()
    cluster.only("c")
    owner = cluster.create(replace(FRESH, name="app"))
    spec = with_mounts(spec_with(replace(FRESH, name="side"), []), FOLDER)
    sidecar = cluster.create(replace(spec, task=replace(spec.task, network_of="app")))
    cluster.run(2)
    cluster.only("a", "b", "c")
    reboot_slowly(cluster)
    assert cluster.running(owner) == []
    come_back(cluster)
    assert (cluster.where(owner), cluster.where(sidecar)) == (["c"], ["c"])


@pytest.mark.parametrize("data", [mount("data"), FOLDER], ids=["volume", "folder"])
def test_people_can_end_the_wait(data: Mount) -> None:
    cluster, service = on_c("", data)
    reboot_slowly(cluster)
    cluster.write(lambda draft: start_empty(draft, service))
    cluster.run(2)
    assert cluster.where(service) in (["a"], ["b"])


@pytest.mark.parametrize("data", [mount("data"), FOLDER], ids=["volume", "folder"])
def test_the_data_wait_applies_again_once_the_reboot_is_given_up(data: Mount) -> None:
    cluster, service = on_c("data-wait=10s", data)
    reboot_slowly(cluster)
    update_c(cluster, Availability.ACTIVE)
    cluster.wait(15)
    assert cluster.where(service) in (["a"], ["b"])


def test_only_a_new_availability_ends_a_reboot_unasked() -> None:
    cluster = DataCluster()
    update_c(cluster, Availability.DRAIN, REBOOT)
    update_c(cluster, Availability.DRAIN)
    assert node_c(cluster).reboot == REBOOT
    update_c(cluster, Availability.ACTIVE)
    assert node_c(cluster).reboot is None


def test_one_node_is_rebooted_at_a_time() -> None:
    cluster = DataCluster()
    update_c(cluster, Availability.DRAIN, REBOOT)
    check_one_reboot(Draft(cluster.tables), "c")
    with pytest.raises(FailedPrecondition, match="give it up: covey node update --availability pause c"):
        check_one_reboot(Draft(cluster.tables), "a")


def test_pending_and_unfinished_reboots_are_advice() -> None:
    cluster = DataCluster()
    for name in "bc":
        cluster.describe(name, needs_reboot=True)
    update_c(cluster, Availability.DRAIN, REBOOT)
    unfinished, pending = problems_of(cluster)
    assert not unfinished.is_trouble
    assert not pending.is_trouble
    assert "run it again" in unfinished.remedy
    assert pending.cause == "updates on b take effect only after a reboot"

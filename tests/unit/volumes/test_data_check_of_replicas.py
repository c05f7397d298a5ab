"""The check reports the replicas that cannot share their volume. Scaling down is no risk."""

import pytest
from msgspec.structs import replace

from covey.model.risks import RiskKind
from covey.model.specs import Autoscale
from covey.model.states import NodeState
from manager.control.services.volume_notes import split_notes, volume_warnings
from manager.orchestrator import revisions, trials
from tests.support.planners.data_changes import folder, kinds, nfs, risks, service, started, updated, volume
from tests.support.planners.data_cluster import DataCluster, with_mounts
from tests.support.planners.scenario import spec_with

CANNOT = [RiskKind.CANNOT_SHARE]
AUTOSCALE = Autoscale(max_replicas=3, nano_cpus=10**8)


def scaled(cluster: DataCluster, replicas: int):
    return kinds(cluster, lambda: cluster.scale("svc-db", replicas))


def spread(spec):
    return replace(
        spec, task=replace(spec.task, placement=replace(spec.task.placement, max_replicas_per_node=1))
    )


def split() -> DataCluster:
    cluster = started(service("replicas=2", sharing="separate"))
    assert updated(cluster, lambda _: service("replicas=2")) == []
    return cluster


@pytest.mark.parametrize(
    "spec",
    [
        service(),
        spread(service("", volume(read_only=True))),
        spread(service("image=postgres", volume("d-{{.Task.Slot}}"))),
        spread(service("", volume("d-{{.Node.ID}}"))),
        spread(service("", nfs())),
        spread(service("", folder())),
        spread(service(sharing="separate")),
        service("image=postgres", sharing="separate"),
    ],
)
def test_no_false_alarm(spec) -> None:
    cluster = started(spec)
    assert (scaled(cluster, 3), scaled(cluster, 1)) == ([], [])


@pytest.mark.parametrize(
    "spec",
    [
        spread(service()),
        service("image=postgres"),
        service(sharing="exclusive"),
    ],
)
def test_each_further_replica_that_cannot_share_is_reported(spec) -> None:
    cluster = started(spec)
    assert scaled(cluster, 2) == CANNOT
    assert updated(cluster, lambda spec: replace(spec, labels={"a": "b"})) == []
    assert (scaled(cluster, 3), scaled(cluster, 1)) == (CANNOT, [])
    assert updated(cluster, lambda spec: replace(spec, autoscale=AUTOSCALE)) == CANNOT
    new = DataCluster()
    assert kinds(new, lambda: new.create(spec_with(spec, ["replicas=2"]))) == CANNOT


def test_a_database_may_begin_with_a_folder_on_each_node_but_not_add_one() -> None:
    cluster, spec = DataCluster(), service("image=galera replicas=2", folder(target="/var/lib/mysql"))
    assert kinds(cluster, lambda: cluster.create(spec)) == []
    assert (scaled(cluster, 0), scaled(cluster, 2), scaled(cluster, 3)) == ([], [], CANNOT)


def test_a_new_spreading_rule_is_reported() -> None:
    assert updated(started(service("replicas=2")), spread) == CANNOT


def test_a_split_service_keeps_its_replicas_and_gets_no_more() -> None:
    cluster = split()
    assert "separate copies of volume data" in split_notes(cluster.tables, cluster.service("svc-db"))[0]
    assert (scaled(cluster, 0), scaled(cluster, 2)) == ([], [])
    cluster.remove("svc-db")
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(service("replicas=2"))) == []
    (risk,) = risks(cluster, lambda: cluster.scale("svc-db", 3))
    assert "3 replicas cannot share volume data, because they have separate copies already" in risk.text


@pytest.mark.parametrize("image", ["web", "postgres"])
def test_a_second_replica_does_not_end_the_wait_of_the_first(image: str) -> None:
    cluster = started(service(f"image={image}"))
    cluster.set_node("a", NodeState.DOWN)
    cluster.wait(20)
    assert scaled(cluster, 2) == CANNOT * (image == "postgres")
    cluster.wait(600)
    assert (cluster.where("svc-db"), cluster.homes()) == ([], {"": "a"})


@pytest.mark.parametrize("candidate_has_mount", [False, True])
def test_scaling_during_a_trial_adds_stable_tasks(candidate_has_mount: bool) -> None:
    cluster = started(service("image=postgres"))

    def adopt(change, **options) -> None:
        current, before = cluster.revision("svc-db"), cluster.service("svc-db")
        after = revisions.next_revision(before, current, change(current.spec), cluster.rng)
        cluster.write(lambda draft: draft.put(trials.adopt_update(draft, before, current, after, **options)))

    def candidate(spec):
        spec = spec_with(spec, ["canary=1", "image=postgres:2"])
        return spec if candidate_has_mount else with_mounts(spec)

    adopt(candidate)
    cluster.wait(20)
    assert cluster.service("svc-db").trial is not None
    assert kinds(cluster, lambda: adopt(lambda spec: spec_with(spec, ["replicas=2"]), scale=True)) == CANNOT


def test_only_members_are_warned_of_a_volume_that_keeps_them_together() -> None:
    tables, own = DataCluster().tables, volume("d-{{.Task.Slot}}", "/own")
    assert volume_warnings(tables, service("replicas=3"), None) == []
    (warning,) = volume_warnings(tables, members := service("replicas=3", own, volume()), None)
    assert "its replicas share volume data, so all run on one node" in warning
    assert volume_warnings(tables, members, members) == []


def test_a_split_service_cannot_share_a_new_volume() -> None:
    cluster, more = split(), service("replicas=2", volume(), volume("logs", "/logs"))
    (risk,) = risks(cluster, lambda: cluster.update("svc-db", lambda _: more))
    assert "cannot share volume logs, because they have separate copies of volume data already" in risk.text

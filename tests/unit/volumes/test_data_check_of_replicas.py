"""The data check reports a second copy of a service's files, and the copy that scaling down leaves."""

import pytest
from msgspec.structs import replace

from covey.model.objects import Meta
from covey.model.risks import RiskKind
from covey.model.specs import Autoscale, ServiceMode
from covey.model.states import Availability, NodeState, ServiceModeKind
from manager.control.services.volume_notes import volume_warnings
from manager.data_check.forecast import Forecast
from manager.orchestrator import revisions, trials
from manager.volumes.held_files import SlotHistory
from tests.support.planners.data_changes import folder, kinds, nfs, service, started, updated, volume
from tests.support.planners.data_cluster import DataCluster, with_mounts
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import spec_with

SPLIT, LEFT = [RiskKind.SPLIT_VOLUME], [RiskKind.LEFT_COPY]
AUTOSCALE = Autoscale(max_replicas=3, nano_cpus=10**8)


def scaled(cluster: DataCluster, replicas: int, **options):
    return kinds(cluster, lambda: cluster.scale("svc-db", replicas), **options)


def listed(cluster: DataCluster) -> list[str]:
    return [f"{each.key} {each.kind}" for each in problems_of(cluster) if each.kind.startswith("data-")]


def sharing(mode: str):
    return lambda spec: replace(
        spec, task=replace(spec.task, placement=replace(spec.task.placement, volume_sharing=mode))
    )


@pytest.mark.parametrize(
    "spec",
    [
        service("", volume(read_only=True)),
        service("", volume("d-{{.Task.Slot}}")),
        service("", volume("d-{{.Node.ID}}")),
        service("", nfs()),
        service("", folder()),
        service(sharing="shared"),
        service(sharing="separate"),
        service("constraint=node.id==a"),
        service("replicas=0"),
    ],
)
def test_no_false_alarm(spec) -> None:
    cluster = started(spec)
    assert scaled(cluster, 3) == []
    if spec.mode.replicas:
        assert (scaled(cluster, 1), listed(cluster)) == ([], [])


def test_nor_if_the_replicas_stay_together() -> None:
    cluster = started(service())
    for node in "bc":
        cluster.set_node(node, availability=Availability.DRAIN)
    assert (scaled(cluster, 2), scaled(cluster, 1)) == ([], [])
    cluster = started(service("", volume(read_only=True), name="proxy"), started(service()))
    assert (scaled(cluster, 3), cluster.where("svc-db"), scaled(cluster, 1)) == ([], ["a"] * 3, [])


def test_the_check_takes_the_place_of_the_warning_once_there_are_files() -> None:
    before, after = service(), service("replicas=2")
    assert "separate copies" in "".join(volume_warnings(DataCluster().tables, after, None))
    assert volume_warnings(started(before).tables, after, before) == []


def test_the_problem_lasts_until_it_is_settled() -> None:
    cluster = started(service())
    split, left = ["split:volume data data-split"], ["split:volume data data-left"]
    assert (scaled(cluster, 2), listed(cluster)) == (SPLIT, split)
    assert (scaled(cluster, 3), listed(cluster)) == ([], split)
    for stopped in (True, False):
        assert kinds(cluster, lambda stopped=stopped: cluster.stop("svc-db", stopped)) == []
        assert listed(cluster) == split
    assert (scaled(cluster, 0), listed(cluster), scaled(cluster, 3)) == ([], split, [])
    assert (scaled(cluster, 2), listed(cluster)) == (LEFT, split)
    assert (scaled(cluster, 1, accepted=True, named=["db"]), listed(cluster)) == (LEFT, left)
    assert updated(cluster, lambda spec: spec_with(spec, ["image=next"])) == []
    assert (scaled(cluster, 0), scaled(cluster, 1), listed(cluster)) == ([], [], left)
    assert (updated(cluster, sharing("shared")), listed(cluster)) == ([], left)
    cluster.remove_volume("b", "data")
    assert listed(cluster) == left
    cluster.remove_volume("c", "data")
    assert (listed(cluster), scaled(cluster, 3), cluster.where("svc-db")) == ([], [], ["a"] * 3)


def test_declaring_separate_copies_settles_it() -> None:
    cluster = started(service("replicas=2"))
    assert scaled(cluster, 1) == LEFT
    assert (updated(cluster, sharing("separate")), listed(cluster)) == ([], [])


@pytest.mark.parametrize("mode", ["", "shared"])
def test_a_slot_that_returns_to_its_own_copy_splits_the_files_again(mode: str) -> None:
    cluster = started(service("replicas=2"))
    scaled(cluster, 1)
    updated(cluster, sharing(mode))
    (risk,) = cluster.risks_of(lambda: cluster.scale("svc-db", 2))
    assert "covey volume rm --force --node b data" in risk.text


def test_other_ways_to_a_second_copy() -> None:
    cluster = started(service())
    assert (scaled(cluster, 0), scaled(cluster, 2)) == ([], SPLIT)
    cluster = started(service())
    (risk,) = cluster.risks_of(
        lambda: cluster.update("svc-db", lambda spec: replace(spec, autoscale=AUTOSCALE))
    )
    assert "replicas that the autoscaler adds" in risk.text
    assert updated(cluster, lambda spec: replace(spec, autoscale=replace(AUTOSCALE, max_replicas=5))) == []
    assert updated(cluster, sharing("shared")) == []
    assert updated(cluster, sharing("")) == SPLIT


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (service(), service("replicas=2"), SPLIT),
        (service(), replace(service(), mode=ServiceMode(ServiceModeKind.GLOBAL)), SPLIT),
        (service("replicas=2"), service("replicas=2"), []),
        (service(), service(), []),
    ],
)
def test_a_service_that_is_created_again(before, after, expected) -> None:
    cluster = started(before)
    cluster.remove("svc-db")
    cluster.wait(20)
    assert kinds(cluster, lambda: cluster.create(after, "svc-new")) == expected


def test_the_removal_of_the_service_that_kept_autoscaled_replicas_together_is_reported() -> None:
    cluster = started(service(name="cron"), started(service()))
    assert updated(cluster, lambda spec: replace(spec, autoscale=AUTOSCALE)) == []
    assert kinds(cluster, lambda: cluster.remove("svc-cron")) == SPLIT
    more = replace(AUTOSCALE, min_replicas=3)
    assert updated(cluster, lambda spec: replace(spec_with(spec, ["replicas=3"]), autoscale=more)) == SPLIT


@pytest.mark.parametrize("candidate_has_mount", [False, True])
@pytest.mark.parametrize(("image", "expected"), [("postgres", [RiskKind.SECOND_COPY]), ("web", SPLIT)])
def test_scaling_during_a_trial_adds_stable_tasks(image, expected, candidate_has_mount) -> None:
    cluster = started(service(f"image={image}"))

    def adopt(change, **options) -> None:
        current, before = cluster.revision("svc-db"), cluster.service("svc-db")
        after = revisions.next_revision(before, current, change(current.spec), cluster.rng)
        cluster.write(lambda draft: draft.put(trials.adopt_update(draft, before, current, after, **options)))

    def candidate(spec):
        spec = spec_with(spec, ["canary=1", f"image={image}:2"])
        return spec if candidate_has_mount else with_mounts(spec)

    adopt(candidate)
    cluster.wait(20)
    assert cluster.service("svc-db").trial is not None
    assert kinds(cluster, lambda: adopt(lambda spec: spec_with(spec, ["replicas=2"]), scale=True)) == expected


@pytest.mark.parametrize("between", [service(sharing="separate"), service("", volume("other"))])
def test_a_change_that_removes_no_slot_leaves_no_copy(between) -> None:
    cluster = started(service("replicas=2", sharing="separate"))
    assert updated(cluster, lambda _: service(sharing="separate")) == []
    updated(cluster, lambda _: between)
    assert RiskKind.LEFT_COPY not in updated(cluster, lambda _: service())
    assert "split:volume data data-left" in listed(cluster)


def test_scaling_down_leaves_a_copy_if_the_declaration_goes_with_it() -> None:
    cluster = started(service("replicas=2", sharing="separate"))
    assert updated(cluster, lambda _: service()) == LEFT


@pytest.mark.parametrize("spec", [service("replicas=2", folder()), service("replicas=2", sharing="separate")])
def test_the_slot_that_scaling_down_keeps_is_checked(spec) -> None:
    cluster = started(spec)
    cluster.set_node("a", NodeState.DOWN)
    for node in "bc":
        cluster.set_node(node, availability=Availability.PAUSE)
    cluster.wait(20)
    single = with_mounts(spec_with(spec, ["replicas=1"]), volume("new"))
    risks = cluster.risks_of(lambda: cluster.update("svc-db", lambda _: single))
    cluster.run(1)
    assert {each.slot for each in cluster.live("svc-db")} == {2}
    assert [(each.kind, each.slots) for each in risks] == [(RiskKind.NO_FILES, (2,))]


@pytest.mark.parametrize("is_canary", [False, True])
def test_the_forecast_keeps_the_slot_of_a_promoted_canary_as_the_orchestrator_does(is_canary: bool) -> None:
    """Just after the promotion, its task is still marked as a canary."""
    cluster = started(service("replicas=2 canary=1", folder()))
    cluster.update("svc-db", lambda spec: spec_with(spec, ["image=next", "replicas=1"]))
    second = next(each for each in cluster.running("svc-db") if each.slot == 2)
    promoted = replace(second, id="promoted", revision_id=cluster.revision("svc-db").id, canary=is_canary)
    cluster.write(lambda draft: draft.put(replace(promoted, meta=Meta())))
    db = cluster.service("svc-db")
    expected = Forecast(cluster.tables, db).slots(SlotHistory(cluster.tables, "db", db))
    cluster.run(1)
    assert {each.number for each in expected} == {each.slot for each in cluster.live("svc-db")} == {2}


@pytest.mark.parametrize(
    ("sharing", "read_only", "leaving"), [("shared", False, [(2, 3)]), ("shared", True, []), ("", False, [])]
)
def test_a_new_shared_volume_takes_the_other_replicas_from_their_folders(sharing, read_only, leaving) -> None:
    cluster = started(service("replicas=3", folder(), sharing=sharing))
    logs = volume("logs", "/logs", read_only=read_only)
    risks = cluster.risks_of(lambda: cluster.update("svc-db", lambda spec: with_mounts(spec, folder(), logs)))
    cluster.wait(60)
    assert [each.slots for each in risks] == leaving
    assert cluster.where("svc-db") == (["a", "a", "a"] if leaving else ["a", "b", "c"])


@pytest.mark.parametrize(("web_only_reads", "told"), [(False, ["db", "web"]), (True, ["web"])])
def test_a_new_volume_of_two_services_takes_one_from_its_folder(web_only_reads, told) -> None:
    """Of two writers, either may be first."""
    cluster = started(service("", folder("/srv/web"), name="web"), started(service("", folder())))

    def add_volume(draft) -> None:
        for id, read_only in (("svc-db", False), ("svc-web", web_only_reads)):
            before, current = cluster.service(id), cluster.revision(id)
            mounts = (*current.spec.task.container.mounts, volume("new", "/new", read_only=read_only))
            after = revisions.next_revision(before, current, with_mounts(current.spec, *mounts), cluster.rng)
            draft.put(after)
            draft.put(revisions.adopt(before, current, after))

    assert cluster.where("svc-web") == ["b"]
    risks = cluster.risks_of(lambda: cluster.write(add_volume))
    cluster.wait(20)
    assert [each.service for each in risks] == told
    assert "a new volume that it shares with db, unless it starts first" in risks[-1].text
    assert cluster.where("svc-web") == cluster.where("svc-db") == ["a"]

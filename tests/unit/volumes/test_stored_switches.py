"""The leader carries out a switch after a loss from its record. The test answers the planner's calls, as nodes would."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey import limits
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.objects import SwitchRecord, Volume, VolumeOperation
from covey.model.states import Availability, NodeState, OperationKind
from covey.wording.node_recovery import plan_text, question_text, switched_text
from manager.control.volumes.moves import target_marks
from manager.control.volumes.switch_planner import (
    RETRY_MS,
    SETTLE_MS,
    CallOutcome,
    SwitchCall,
    SwitchPlanner,
)
from manager.control.volumes.switch_records import cancel_switch, find_under_way, request_switches, with_ids
from manager.store.draft import Draft
from manager.store.lookup import find_service
from manager.volumes import records
from tests.support.planners.backup_clusters import POSTGRES
from tests.support.planners.data_cluster import mount
from tests.support.planners.switching_cluster import RenamingCluster

UNREACHABLE = CallOutcome("node b does not answer", is_unavailable=True)


class SwitchLeader(RenamingCluster):
    def __init__(self) -> None:
        super().__init__()
        self.switches = SwitchPlanner()

    def elect(self) -> None:
        self.switches = SwitchPlanner()

    def request(self, plan: RecoveryPlan | None = None) -> RecoveryPlan:
        wanted = plan or self.planned()
        self.write(lambda draft: request_switches(draft, wanted, accepts_risk=False))
        return wanted

    def planned(self) -> RecoveryPlan:
        return with_ids(self.tables, self.recover(), ["c"], self.rng)

    def advance(self) -> list[SwitchCall]:
        """Plan once, and return the calls that are due then."""
        self.write(lambda draft: self.switches.plan(draft, self.now_ms, self.now_ns()))
        self.run(0.1)
        return list(self.switches.due(self.tables))

    def until_call(self) -> SwitchCall:
        for _ in range(20):
            if calls := self.advance():
                return calls[0]
        pytest.fail(f"no call is due: {self.record}")

    def until_ended(self) -> SwitchRecord:
        for _ in range(20):
            assert not self.advance()
        assert self.record.has_ended
        return self.record

    def act(self, call: SwitchCall, *, load_fails: bool = False) -> CallOutcome:
        if (restore := call.restore) is not None:
            step = RecoveryStep(backups=restore.backups, node_id=restore.node_id, force=restore.force)
            self.take(step, load_fails=load_fails)
            return CallOutcome(results=restore.backups)
        for name, mark in target_marks(self.tables, call.move).items():
            self.receive(call.move, name, mark)
        return CallOutcome(made=tuple(self.directories(call.move.to_node_id, call.move.volumes)))

    def answer(self, call: SwitchCall, outcome: CallOutcome | None = None) -> None:
        self.switches.note(call, outcome or self.act(call), self.now_ms)

    def cancel(self) -> None:
        self.write(lambda draft: cancel_switch(draft, self.record.id))

    @property
    def record(self) -> SwitchRecord:
        return max(self.tables.all(SwitchRecord), key=lambda each: each.meta.version)

    @property
    def marked(self) -> list[str]:
        return [each.id for each in self.tables.all(Volume) if each.operation]


@pytest.fixture
def cluster() -> SwitchLeader:
    return SwitchLeader()


def lose_one(cluster: SwitchLeader) -> str:
    id = cluster.covered("data")
    cluster.lose()
    cluster.request()
    return id


def lose_two_with_a_newer_backup(cluster: SwitchLeader, *, is_skipped: bool = False) -> list[str]:
    """`scratch` comes from its standby, and `data`, which both services need, from its backup."""
    ids = [cluster.covered("db", mount("data"), saved=True)]
    ids.append(cluster.covered("worker", mount("data"), mount("scratch")))
    cluster.only("c")
    cluster.add("apart")
    cluster.save()
    cluster.lose()
    plan = cluster.planned()
    assert {each.slot for each in plan.steps if not each.skipped} == {"apart.1", "db.1"}
    unreadable = tuple(replace(each, skipped="cannot read its backups") for each in plan.steps)
    cluster.request(replace(plan, steps=unreadable) if is_skipped else plan)
    return ids


@pytest.mark.parametrize("changes_at", range(12))
@pytest.mark.parametrize("has_acted", [False, True])
def test_a_switch_and_its_restore_finish_whenever_the_leader_changes(
    cluster: SwitchLeader, changes_at: int, has_acted: bool
) -> None:
    ids, restored = lose_two_with_a_newer_backup(cluster), 0
    for turn in range(24):
        calls = cluster.advance()
        outcomes = [(e, cluster.act(e)) for e in calls if has_acted or turn != changes_at]
        restored += sum(call.restore is not None for call, _ in outcomes)
        if turn == changes_at:
            cluster.elect()
        for call, outcome in outcomes if turn != changes_at else ():
            cluster.answer(call, outcome)
    record = cluster.record
    assert (record.is_switched, record.has_ended, record.error) == (True, True, "")
    assert [(each.slot, each.volumes, each.error) for each in record.restores] == [("db.1", ("data",), "")]
    assert ([cluster.where(id) for id in ids], restored, cluster.marked) == ([["b"], ["b"]], 1, [])


def test_independent_services_switch_side_by_side(cluster: SwitchLeader) -> None:
    ids = [cluster.covered(name) for name in ("one", "two", "three")]
    cluster.lose()
    cluster.request()
    cluster.until_call()
    slow, *others = cluster.advance()
    for call in others:
        cluster.answer(call)
    assert (len(others), cluster.advance()) == (2, [slow])
    cluster.run(2)
    assert sorted(cluster.where(id) for id in ids) == [[], ["b"], ["b"]]


def test_a_slow_promotion_needs_no_lease(cluster: SwitchLeader) -> None:
    id = lose_one(cluster)
    call = cluster.until_call()
    cluster.run(2 * limits.volume_move_lease_ms / 1000)
    cluster.answer(call)
    assert (cluster.until_ended().error, cluster.where(id)) == ("", ["b"])


def test_a_plan_that_was_not_committed_is_made_again(cluster: SwitchLeader) -> None:
    lose_two_with_a_newer_backup(cluster)
    for _ in range(12):
        cluster.switches.plan(Draft(cluster.tables), cluster.now_ms, cluster.now_ns())
        for call in cluster.advance():
            cluster.answer(call)
    assert (cluster.record.has_ended, cluster.record.restores[0].attempts) == (True, 1)


ENDINGS: dict[str, Callable[[SwitchLeader], None]] = {
    "node c is not down": lambda cluster: cluster.set_node("c", NodeState.READY),
    "node b": lambda cluster: cluster.set_node("b", NodeState.DOWN),
    "it was cancelled": SwitchLeader.cancel,
}


@pytest.mark.parametrize("error", ENDINGS)
@pytest.mark.parametrize("when", ["requested", "called", "answered"])
def test_a_switch_ends_if_the_node_returns_the_target_goes_down_or_it_is_cancelled(
    cluster: SwitchLeader, error: str, when: str
) -> None:
    id = lose_one(cluster)
    if when != "requested":
        call = cluster.until_call()
        if when == "answered":
            cluster.answer(call)
    ENDINGS[error](cluster)
    record = cluster.until_ended()
    assert (error in record.error, record.is_switched, cluster.marked) == (True, False, [])
    cluster.set_node("c", NodeState.READY)
    cluster.run(5)
    assert cluster.where(id) == ["c"]


def test_a_switch_that_cannot_begin_leaves_no_marks(cluster: SwitchLeader) -> None:
    lose_one(cluster)
    cluster.set_node("b", availability=Availability.DRAIN)
    record = cluster.until_ended()
    assert (record.is_begun, "drain" in record.error, cluster.marked) == (False, True, [])


def test_an_unreachable_target_is_called_again_for_a_limited_time(cluster: SwitchLeader) -> None:
    lose_one(cluster)
    cluster.answer(call := cluster.until_call(), UNREACHABLE)
    assert not cluster.advance()
    cluster.now_ms += RETRY_MS
    assert cluster.advance() == [call]
    cluster.now_ms += int(limits.standby_stall_s * 1000)
    cluster.answer(call, UNREACHABLE)
    assert (cluster.until_ended().error, cluster.marked) == (UNREACHABLE.error, [])


def test_a_switch_does_not_end_with_a_directory_that_the_target_has_not_made(cluster: SwitchLeader) -> None:
    lose_one(cluster)
    cluster.answer(cluster.until_call(), CallOutcome())
    assert "does not have its present files" in cluster.until_ended().error


@pytest.mark.parametrize("error", ["node c is back", "node b went down", "it was cancelled", "it is damaged"])
def test_a_restore_that_does_not_happen_leaves_the_switch_complete(cluster: SwitchLeader, error: str) -> None:
    lose_two_with_a_newer_backup(cluster)
    cluster.answer(cluster.until_call())
    cluster.advance()
    if error == "node c is back":
        cluster.set_node("c", NodeState.READY)
    elif error == "node b went down":
        cluster.until_call()
        cluster.set_node("b", NodeState.DOWN)
    elif error == "it was cancelled":
        cluster.until_call()
        cluster.cancel()
    else:
        cluster.answer(cluster.until_call(), CallOutcome(error))
    cluster.run(1)
    record = cluster.until_ended()
    assert (record.is_switched, error in record.restores[0].error) == (True, True)


def test_a_new_leader_replaces_only_what_an_interrupted_restore_has_left(cluster: SwitchLeader) -> None:
    lose_two_with_a_newer_backup(cluster)
    cluster.answer(cluster.until_call())
    forced = [cluster.until_call().restore]
    cluster.elect()
    forced.append(cluster.until_call().restore)
    partial = VolumeOperation("restore", OperationKind.RESTORE, "b")
    cluster.write(lambda draft: records.begin(draft, cluster.location("c"), partial))
    cluster.elect()
    forced.append(cluster.until_call().restore)
    assert [each and each.force for each in forced] == [False, False, True]


@pytest.mark.parametrize("is_complete", [False, True])
def test_a_repeated_restore_is_no_failure_if_the_node_completes_the_interrupted_one(
    cluster: SwitchLeader, is_complete: bool
) -> None:
    lose_two_with_a_newer_backup(cluster)
    cluster.answer(cluster.until_call())
    interrupted, refusal = cluster.until_call(), CallOutcome("volume data is in use")
    cluster.elect()
    cluster.answer(cluster.until_call(), refusal)
    assert not cluster.advance()
    cluster.now_ms += SETTLE_MS
    if is_complete:
        cluster.act(interrupted)
    else:
        cluster.answer(cluster.until_call(), refusal)
        cluster.advance()
    cluster.advance()
    assert cluster.until_ended().restores[0].error == ("" if is_complete else refusal.error)


@pytest.mark.parametrize("how", ["failed", "cancelled", "skipped"])
def test_the_leader_carries_out_the_restore_that_a_switch_has_left(cluster: SwitchLeader, how: str) -> None:
    ids = lose_two_with_a_newer_backup(cluster, is_skipped=how == "skipped")
    cluster.answer(cluster.until_call())
    if how == "cancelled":
        cluster.until_call()
        cluster.cancel()
    elif how == "failed":
        cluster.answer(cluster.until_call(), CallOutcome("it is damaged"))
    cluster.advance()
    cluster.until_ended()
    plan, other = cluster.planned(), cluster.planned()
    (step,) = (each for each in plan.steps if each.switch_id)
    cluster.request(cluster.request(plan))
    assert (step.slot, find_under_way(cluster.tables, "", "worker")) == ("db.1", [cluster.record])
    with pytest.raises(FailedPrecondition, match=r"restore of db\.1 is under way"):
        cluster.request(other)
    cluster.until_call()
    cluster.elect()
    cluster.answer(cluster.until_call())
    record = cluster.until_ended()
    assert (record.id, [each.error for each in record.restores]) == (step.switch_id, [""])
    assert [cluster.where(id) for id in ids] == [["b"], ["b"]]
    with pytest.raises(FailedPrecondition, match="no longer needed"):
        cluster.request(other)


def test_a_slot_that_has_gone_on_no_longer_belongs_to_its_switch(cluster: SwitchLeader) -> None:
    """The leader would find that it waits for nothing, so `--replace` would never restore it."""
    ids = lose_two_with_a_newer_backup(cluster)
    cluster.answer(cluster.until_call())
    cluster.until_call()
    cluster.cancel()
    cluster.run(2)
    for id in ids:
        cluster.start_empty(id)
    cluster.run(10)
    plan = with_ids(cluster.tables, cluster.recovery("db"), ["c"], cluster.rng)
    assert [each.switch_id for each in plan.steps if each.slot == "db.1" and not each.skipped] == [""]


@pytest.mark.parametrize(("is_cancelled", "is_resumed"), [(False, False), (True, False), (False, True)])
def test_an_interrupted_load_is_repeated_with_its_service_stopped(
    cluster: SwitchLeader, is_cancelled: bool, is_resumed: bool
) -> None:
    cluster.covered("files")
    cluster.only("c")
    cluster.add("db", POSTGRES, mount("files", read_only=True), backup_database="postgres")
    cluster.save()
    cluster.lose()
    cluster.request()
    cluster.answer(cluster.until_call())
    cluster.act(cluster.until_call(), load_fails=True)
    if is_resumed:
        cluster.cancel()
        cluster.request()
    cluster.elect()
    call = cluster.until_call()
    assert call.restore is not None
    assert (call.restore.force, find_service(cluster.tables, "db").stopped) == (True, True)
    if is_cancelled:
        cluster.cancel()
    else:
        cluster.run(10)
        cluster.answer(call)
    cluster.until_ended()
    service = find_service(cluster.tables, "db")
    assert (service.stopped, bool(service.unloaded)) == (False, is_cancelled)


def test_a_request_can_be_repeated_but_a_second_switch_is_refused(cluster: SwitchLeader) -> None:
    cluster.covered("data")
    cluster.lose()
    plan = cluster.request(cluster.request())
    with pytest.raises(FailedPrecondition, match="a switch of volume data is under way"):
        cluster.request()
    (switch,) = plan.switches
    move = replace(switch.move, id="other")
    for wrong in (replace(move, equal_at_ns=0), replace(move, volumes=("data", "data"))):
        with pytest.raises(InvalidArgument, match="request a plan"):
            cluster.request(replace(plan, switches=(replace(switch, move=wrong),)))
    cluster.advance()
    assert "cancel it: covey node recover --cancel c" in cluster.recover().switches[0].skipped
    found = [find_under_way(cluster.tables, *each) for each in (("c", ""), ("", "data"), ("b", ""))]
    assert found == [[cluster.record], [cluster.record], []]


def test_only_the_newest_outcomes_are_kept(cluster: SwitchLeader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "switch_outcomes_kept", 2)
    cluster.covered("data")
    cluster.lose()
    ids = list[str]()
    for _ in range(6):
        ids.append(cluster.request().switches[0].move.id)
        cluster.write(lambda draft: cancel_switch(draft, ids[-1]))
    assert {each.id for each in cluster.tables.all(SwitchRecord)} == set(ids[-3:])


@pytest.mark.parametrize(("behind_s", "is_late"), [(20, False), (600, True)])
def test_a_plan_leads_with_a_standby_that_was_late_at_the_loss(
    cluster: SwitchLeader, behind_s: int, is_late: bool
) -> None:
    cluster.covered("data")
    cluster.now_ms += behind_s * 1000
    cluster.lose()
    cluster.now_ms += 3_600_000
    plan = cluster.request()
    first = plan_text(plan, cluster.now_ns()).splitlines()[0]
    assert first.startswith("The standby of data.1 is late: a switch gives up the last 10") == is_late
    assert ("as much as 10" in question_text(plan)) == is_late
    given_up = plan_text(plan, cluster.now_ns()).rpartition("gives up ")[2]
    assert "before c was marked as down" in given_up
    assert f"gave up {given_up}." in switched_text(cluster.record)

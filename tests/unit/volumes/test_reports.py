"""What a node's report does to the records of its volumes, and which changes the table of states refuses."""

import pytest
from msgspec.structs import replace

from covey.errors import Bug, Conflict
from covey.feature_level import FEATURE_LEVEL, OLDEST_LEVEL
from covey.model.assignments import ReportedVolume, TrashReport, VolumeReport
from covey.model.objects import Binding, Cluster, Node, NodeDescription, Volume, VolumeMark, VolumeOperation
from covey.model.states import VolumeFault
from covey.model.volume_marks import compared
from covey.model.volume_states import BUSY, IN_DOUBT, MISSING, NEW, OLD, READY
from manager.dispatcher.assignments import told_volumes
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.view import BY_NODE
from manager.volumes import doubts, records, reports
from tests.support.planners.cluster_objects import change


class Store:
    """Nodes a and b, and the bound volume `data` on a, whose stamp is 5."""

    def __init__(self, level=FEATURE_LEVEL):
        self.tables = Tables()
        nodes = (Node(id, description=NodeDescription(hostname=id, feature_level=level)) for id in "ab")
        change(self.tables, Cluster("c", feature_level=FEATURE_LEVEL, volumes_migrated=True), *nodes)
        self.id = self.write(lambda draft: records.place(draft, self.node("a"), "data", 1)).id
        self.write(lambda draft: records.bind(draft, "", self.volume))
        assert self.volume.state is NEW
        self.report(
            "a", self.directory() if level == FEATURE_LEVEL else ReportedVolume("data", True, created_ns=7)
        )

    def node(self, id):
        return self.tables.get(Node, id)

    @property
    def volume(self):
        return self.tables.get(Volume, self.id)

    def on(self, node_id):
        return list(self.tables.find(Volume, BY_NODE, node_id))

    def directory(self, id=None, generation=0, stamp=5, created_ns=7):
        mark = VolumeMark(self.id if id is None else id, generation, stamp)
        return ReportedVolume("data", True, created_ns=created_ns, mark=mark, is_written=True)

    def write(self, act):
        result = act(draft := Draft(self.tables))
        self.tables.apply(draft.transaction(), self.tables.index + 1, 1)
        return result

    def listed(self, node_id, *directories, removed=(), **more):
        report = VolumeReport(directories, **more)
        is_new = self.node(node_id).description.feature_level == FEATURE_LEVEL
        return compared(report, told_volumes(self.tables, node_id), removed) if is_new else report

    def send(self, node_id, report):
        self.write(lambda draft: reports.write_report(draft, node_id, report, now_ns=1))

    def report(self, node_id, *directories, **more):
        self.send(node_id, self.listed(node_id, *directories, **more))

    def move(self, to="b"):
        def act(draft):
            source = records.begin(draft, self.volume, VolumeOperation("m", to_node_id=to))
            records.finish(draft, replace(source, is_marked=False, origin=self.id), self.node(to))
            return records.leave(draft, source, source.home, records.PINNED, 1)

        return self.write(act)


def test_the_first_report_confirms_a_volume() -> None:
    volume = Store().volume
    assert (volume.state, volume.is_marked, volume.is_written, volume.stamp) == (READY, True, True, 5)


@pytest.mark.parametrize(
    ("found", "fault"),
    [
        (None, VolumeFault.VANISHED),
        ({"id": "other"}, VolumeFault.REPLACED),
        ({"id": ""}, VolumeFault.REPLACED),
        ({"stamp": 4}, VolumeFault.GONE_BACK),
    ],
)
def test_a_volume_is_missing_until_its_files_are_back(found, fault) -> None:
    store = Store()
    store.report("a", *([] if found is None else [store.directory(**found)]))
    assert [(each.state, each.fault, each.stamp) for each in store.on("a")] == [(MISSING, fault, 5)]
    store.report("a", store.directory(stamp=6))
    assert [(each.state, each.fault, each.stamp) for each in store.on("a")] == [(READY, VolumeFault.NONE, 6)]


@pytest.mark.parametrize("more", [{"truncated": True}, {"unreadable": ("data",)}])
def test_a_report_that_may_have_left_a_volume_out_says_nothing_of_it(more) -> None:
    store = Store()
    store.report("a", **more)
    assert store.volume.state is READY


def test_a_delayed_report_is_no_old_disk() -> None:
    store = Store()
    delayed = store.listed("a", store.directory(stamp=5))
    store.write(
        lambda draft: records.amend(draft, replace(store.volume, stamp=6))
    )  # its standby has shown that
    store.send("a", delayed)
    assert store.volume.state is READY


def test_a_report_from_before_a_move_changes_neither_copy() -> None:
    store = Store()
    delayed = {"a": store.listed("a", store.directory()), "b": store.listed("b")}
    store.move()
    for node_id, report in delayed.items():
        store.send(node_id, report)
    assert [[each.state for each in store.on(node)] for node in "ab"] == [[OLD], [READY]]
    assert store.on("a")[0].retirement is not None


def test_the_record_of_a_retired_directory_goes_with_it() -> None:
    store = Store()
    store.move()
    store.report("a")
    assert store.on("a") == []


def test_a_clone_is_an_old_volume_and_moves_no_home() -> None:
    store = Store()
    store.report("b", store.directory(stamp=9))
    store.report("b", store.directory(stamp=9))
    (clone,) = store.on("b")
    assert (clone.state, clone.origin, clone.retirement) == (OLD, store.id, None)
    assert (store.volume.home, store.volume.stamp) == ("a", 5)


def test_the_target_of_a_move_is_not_found() -> None:
    store = Store()
    store.write(lambda draft: records.begin(draft, store.volume, VolumeOperation("m", to_node_id="b")))
    store.report("b", store.directory())
    assert (store.on("b"), store.volume.state) == ([], BUSY)


def test_only_a_removal_by_a_user_ends_the_binding() -> None:
    store = Store()
    store.report("a")
    assert len(list(store.tables.all(Binding))) == 1
    store.report("a", removed=[store.id])
    assert (list(store.tables.all(Binding)), store.on("a")) == ([], [])


def test_a_removed_node_leaves_its_bound_volumes_missing() -> None:
    store = Store()
    store.report("a", store.directory(), ReportedVolume("other", mark=VolumeMark()))
    store.write(lambda draft: reports.node_removed(draft, store.node("a")))
    assert [(each.id, each.state, each.fault) for each in store.on("a")] == [
        (store.id, MISSING, VolumeFault.NODE_REMOVED)
    ]


@pytest.mark.parametrize(
    ("trash", "left"), [(TrashReport(), [MISSING]), (TrashReport(removed=("data",)), [])]
)
def test_the_managers_compare_for_an_agent_of_the_last_release(trash, left) -> None:
    store = Store(OLDEST_LEVEL)
    assert (store.volume.state, store.volume.is_marked, store.volume.is_written) == (READY, False, True)
    store.report("a", ReportedVolume("data", True, created_ns=8))
    assert store.volume.fault is VolumeFault.REPLACED
    store.report("a", trash=trash)
    assert [each.state for each in store.on("a")] == left


@pytest.mark.parametrize("has_moved", [False, True])
def test_after_a_loss_of_the_log_a_volume_is_in_doubt_until_all_are_heard(has_moved) -> None:
    store = Store()
    store.write(doubts.doubt_all)
    store.report("a", store.directory())
    assert store.volume.state is IN_DOUBT
    store.report("b", *[store.directory(stamp=9)] * has_moved)
    assert [each.state for each in store.tables.all(Volume)] == ([IN_DOUBT] * 2 if has_moved else [READY])


def test_an_unheard_node_retires_nothing_and_its_old_volume_may_have_been_used_since() -> None:
    store = Store()
    old = store.move()
    store.write(doubts.doubt_all)
    assert [each.retirement for each in told_volumes(store.tables, "a")] == [None]
    store.report("a", store.directory(old.id, stamp=9))
    assert [(each.state, each.retirement) for each in store.on("a")] == [(IN_DOUBT, None)]


def test_a_report_and_a_plan_cannot_both_make_a_volume() -> None:
    store = Store()
    records.place(plan := Draft(store.tables), store.node("b"), "logs", 2)
    store.report("b", ReportedVolume("logs", mark=VolumeMark()))
    assert isinstance(store.tables.apply(plan.transaction(), store.tables.index + 1, 1), Conflict)


@pytest.mark.parametrize(
    "act",
    [
        lambda draft, volume: records.amend(draft, replace(volume, home="b")),
        lambda draft, volume: records.amend(draft, replace(volume, state=OLD)),
        lambda draft, volume: records.finish(draft, volume, Node("b")),
        records.settle,
        records.confirm,
        records.find,
    ],
)
def test_the_table_refuses_other_transitions(act) -> None:
    store = Store()
    with pytest.raises(Bug, match="volume data"):
        act(Draft(store.tables), store.volume)

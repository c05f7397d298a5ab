"""Until its migration is stored, a store shows the result, and its log gets only what the last release can read."""

import pytest
from msgspec.structs import replace

from covey.derived.migration import records as migration_records
from covey.errors import Conflict, FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import (
    KINDS,
    Binding,
    Meta,
    Node,
    Object,
    SpareCopy,
    Standby,
    Volume,
    VolumeLocation,
    VolumeMove,
    VolumeStandby,
)
from covey.model.states import VolumeFault, VolumeState
from manager.store import shown_volumes
from manager.store.draft import Draft
from manager.store.tables import Tables
from manager.store.transaction import Commit, Transaction
from manager.volumes import migration, records
from manager.volumes.upgrade import as_locations, require_migrated, require_upgraded_node
from tests.support.releases.old_records import OldRecords, homes, volume_on

PIN = "a.data 0 0 0 0"


def old_records(level: int = 8) -> OldRecords:
    old = OldRecords(feature_level=level)
    old.database(lineage="line")
    old.copy("b", superseded=True)
    old.standby("a", "b", equal_at_ns=1, sent_ns=2)
    old.put(SpareCopy("c.entry", name="data", node_id="c", pinned_for=PIN))
    return old


def putting(tables: Tables, item: Object) -> Transaction:
    (draft := Draft(tables)).put(item)
    return draft.transaction()


def apply(tables: Tables, transaction: Transaction) -> object:
    return tables.apply(transaction, tables.index + 1, 0)


def without_meta(tables: Tables) -> list[Object]:
    return [replace(each, meta=Meta()) for kind in KINDS for each in tables.all(kind)]


def test_readers_get_the_result_and_snapshots_do_not() -> None:
    tables = old_records().tables()
    assert homes(tables) == {"": "a"}
    assert [each.pinned_for for each in tables.all(SpareCopy)] == ["line"]
    assert tables.objects()[Volume].keys() == {each.id for each in tables.all(Volume)}
    stored = tables.stored_objects()
    assert (stored[Volume], stored[Binding]) == ({}, {})
    assert [each.pinned_for for each in tables.stored.all(SpareCopy)] == [PIN]


def test_nothing_is_derived_until_it_is_read(monkeypatch: pytest.MonkeyPatch) -> None:
    calls = list[object]()
    monkeypatch.setattr(
        shown_volumes, "migrate", lambda view: calls.append(view) or migration_records.migrate(view)
    )
    tables = old_records().tables()
    tables.commit(putting(tables, Node("d")))
    assert not calls
    assert (tables.count(Volume), tables.count(Binding), len(calls)) == (2, 1, 1)


def test_the_progress_of_a_standby_is_stored_in_its_old_row() -> None:
    tables = old_records().tables()
    before = volume_on(tables, "a")
    commit = tables.commit(putting(tables, replace(before, standby=VolumeStandby("c", 5), stamp=6)))
    (row,) = (each for each in tables.all(VolumeLocation) if each.standby)
    assert (row.node_id, row.standby) == ("c", Standby("a", 5, sent_ns=6))
    assert [(e.before, e.after) for e in commit.changes if e.kind is Volume] == [
        (before, volume_on(tables, "a"))
    ]
    assert not tables.stored_objects()[Volume]
    with pytest.raises(Conflict):
        tables.commit(putting(tables, replace(before, stamp=7)))
    tables.commit(putting(tables, replace(volume_on(tables, "a"), standby=None)))
    assert not any(each.standby for each in tables.all(VolumeLocation))


def test_a_spare_copy_is_stored_as_the_last_release_reads_it() -> None:
    tables = old_records().tables()
    spare = SpareCopy("b.entry", name="data", source_id="line", pinned_for="line", volume_id="line")
    tables.commit(putting(tables, spare))
    stored, shown = tables.stored.get(SpareCopy, spare.id), tables.get(SpareCopy, spare.id)
    assert stored is not None
    assert (stored.volume_id, stored.source_id, stored.pinned_for) == ("", "a.data", PIN)
    assert shown == replace(spare, meta=stored.meta)


def test_other_changes_of_volumes_and_bindings_are_refused() -> None:
    tables = old_records().tables()
    volume, (binding,) = volume_on(tables, "a"), tables.all(Binding)
    records.unbind(unbinding := Draft(tables), binding)
    changed: list[Object] = [
        replace(volume, generation=1),
        replace(binding, may_start_empty=True),
        Volume("new"),
    ]
    for transaction in (*(putting(tables, each) for each in changed), unbinding.transaction()):
        with pytest.raises(FailedPrecondition, match="covey node demote"):
            tables.commit(transaction)
    with pytest.raises(FailedPrecondition, match="a move can be used once all managers run this release"):
        require_migrated(tables, "a move")
    with pytest.raises(FailedPrecondition, match="upgrade host-a first"):
        require_upgraded_node(tables, "a", "a move")


def test_the_volumes_of_a_node_that_is_removed_meanwhile_are_missing() -> None:
    tables = old_records().tables()
    (draft := Draft(tables)).delete(Node, "a")
    tables.commit(draft.transaction())
    volume = volume_on(tables, "a")
    assert (volume.state, volume.fault, homes(tables)) == (
        VolumeState.MISSING,
        VolumeFault.NODE_REMOVED,
        {"": "a"},
    )


def test_a_new_leader_cancels_a_move_for_an_old_one_too() -> None:
    old = OldRecords()
    old.database(move=VolumeMove("m", "b"))
    tables = old.tables()
    apply(tables, migration.next_cancellation(tables.stored))
    assert [each.move for each in tables.stored.all(VolumeLocation)] == [None]
    assert not migration.next_cancellation(tables.stored)


def test_any_leader_can_go_on_after_any_step(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(migration, "BATCH_OBJECTS_MAX", 1)
    old = old_records(FEATURE_LEVEL)
    old.put(Volume("stale", name="data", home="a"))
    tables, expected, steps = old.tables(), old.result(), 0
    while transaction := migration.next_step(tables.stored):
        assert isinstance(apply(tables, transaction), Commit)
        tables = Tables(tables.index, (e for rows in tables.stored_objects().values() for e in rows.values()))
        assert (homes(tables), volume_on(tables, "a").standby) == ({"": "a"}, VolumeStandby("b", 1))
        assert [each.pinned_for for each in tables.all(SpareCopy)] == ["line"]
        steps += 1
    assert steps == 9
    assert without_meta(tables) == without_meta(expected)
    tables.validate()


@pytest.mark.parametrize("is_flag_first", [False, True])
def test_progress_that_races_with_the_flag_is_not_lost(is_flag_first: bool) -> None:
    tables = old_records(FEATURE_LEVEL).tables()
    progress = tables.storable(putting(tables, replace(volume_on(tables, "a"), stamp=9)))
    flag = migration.next_step(tables.stored)
    first, second = (flag, progress) if is_flag_first else (progress, flag)
    assert isinstance(apply(tables, first), Commit)
    assert isinstance(apply(tables, second), Conflict)


def test_public_answers_have_one_row_for_each_node_and_name() -> None:
    tables = old_records().result()
    tables.commit(putting(tables, Volume("left", name="data", home="a", state=VolumeState.OLD)))
    current, left = as_locations(tables, tables.all(Volume))
    assert (current.id, current.lineage, current.used, current.superseded) == ("a.data", "line", True, False)
    assert [(each.service, each.slot) for each in current.claims] == [("db", 1)]
    assert (left.id, left.superseded, left.claims) == ("b.data", True, ())

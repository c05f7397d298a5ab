"""Which entries of the trash are deleted, in which order, and which are reported."""

from pathlib import Path

from agent.volumes.node_trash import Space, choose_for_space, next_eviction, reported_entries
from covey import limits
from covey.trash.entries import TrashedFiles, TrashKind, TrashNote

ROOT = Path("/trash")


def evicted(*notes: TrashNote, short: int = 0, retention_ns: int = 100) -> list[int]:
    entries, order = (
        [TrashedFiles(ROOT, number, each, ROOT) for number, each in enumerate(notes)],
        list[int](),
    )
    sizes = dict.fromkeys(range(len(notes)), Space(1))
    while found := next_eviction(entries, retention_ns, 10, choose_for_space(entries, sizes, Space(short))):
        entries.remove(found[0])
        order.append(found[0].number)
    return order


def test_unwritten_files_go_first_and_named_volumes_last() -> None:
    kinds = (TrashKind.VOLUME, TrashKind.REPLACED, TrashKind.ANONYMOUS, TrashKind.CONTAINER)
    notes = (*map(TrashNote, kinds), TrashNote(unwritten=True), TrashNote(pinned=True))
    assert evicted(*notes, short=9) == [4, 3, 2, 1, 0]
    assert evicted(*notes) == []
    assert evicted(*notes, retention_ns=0) == [0, 1, 2, 3, 4]


def test_a_crash_loop_displaces_only_its_own_entries() -> None:
    most = limits.trash_entries_per_kind_max
    others = TrashNote(TrashKind.ANONYMOUS, service="db"), TrashNote(TrashKind.CONTAINER, service="loop")
    assert evicted(*others, *[TrashNote(TrashKind.ANONYMOUS, service="loop")] * (most + 1)) == [2, 3]
    assert evicted(*[TrashNote(TrashKind.VOLUME)] * (most + 1)) == []


def test_nothing_evicts_an_entry_with_the_managers_mark() -> None:
    marked, plain = TrashNote(is_marked=True, unwritten=True), TrashNote()
    assert evicted(marked, plain, short=9) == [1]
    assert evicted(marked, plain, retention_ns=0) == [1]
    assert evicted(marked, *[plain] * limits.trash_entries_per_kind_max) == []
    assert evicted(marked, *[plain] * (limits.trash_entries_per_kind_max + 1)) == [1]


def test_the_retention_begins_again_when_the_mark_is_cleared() -> None:
    notes = TrashNote(at_ns=1), TrashNote(at_ns=1, unmarked_ns=8), TrashNote(at_ns=1, unmarked_ns=5)
    assert evicted(*notes, retention_ns=5) == [0, 2]
    assert evicted(TrashNote(at_ns=1, unmarked_ns=99, ahead_since_ns=5), retention_ns=5) == [0]


def test_a_full_report_has_what_stays_then_former_standbys_then_the_newest() -> None:
    most, plain = limits.trash_reported_max, TrashNote(name="db")
    notes = (
        TrashNote(name="db", is_marked=True),
        TrashNote(name="db", pinned=True),
        TrashNote(TrashKind.VOLUME, "db", files_ns=1),
        *[plain] * most,
        *(TrashNote(TrashKind.CONTAINER, "db", pinned=True), TrashNote(name="not/a/name")),
    )
    entries = [TrashedFiles(ROOT, number, each, ROOT) for number, each in enumerate(notes)]
    assert [e.id for e in reported_entries(entries)] == [e.id for e in (*entries[:3], *entries[6:-2])]


def test_only_what_is_needed_goes() -> None:
    def chosen(lacking: Space, *sizes: Space | None) -> list[int]:
        entries = [TrashedFiles(ROOT, number, TrashNote(), ROOT) for number in range(len(sizes))]
        return [each.number for each in choose_for_space(entries, dict(enumerate(sizes)), lacking)]

    assert chosen(Space(30), Space(1), Space(5), Space(45)) == [2]
    assert chosen(Space(46), Space(1), Space(5), Space(45)) == [0, 2]
    assert chosen(Space(6), Space(1), Space(5), Space(45)) == [0, 1]
    assert chosen(Space(0, 9), Space(99, 1), Space(1, 9)) == [1]
    assert chosen(Space(30), Space(1), None, Space(45)) == [0, 1]

"""Which backups stay: those by hand, and the last before a restore or a shrinking."""

from datetime import UTC

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec.structs import replace

from covey.backups.retention import expired, in_order, next_backup, shrunk_from
from covey.backups.tags import backup_of, tags_of
from covey.model.backups import Backup, Protection
from covey.model.objects import BackupFinding
from covey.model.specs import Retention

HOUR_NS, MB = 3_600 * 10**9, 1_000_000
LAST, DAILY = Retention(last=1), Retention(daily=7, weekly=4)


class Series:
    """Backups pass through their tags, as at the destination."""

    def __init__(self, keep: Retention, *, guards_size: bool = True) -> None:
        self.keep, self.guards_size, self.now_ns = keep, guards_size, 20_000 * 24 * HOUR_NS
        self.backups, self.shrinkings = list[Backup](), list[str]()

    def add(self, id: str, *, hours: float = 1, size: int = 9 * MB, **facts: object) -> str:
        """Make a backup, and return the ids of all that stay."""
        self.now_ns += int(hours * HOUR_NS)
        made = next_backup(Backup(id, self.now_ns, size, **facts), self.backups, guards_size=self.guards_size)
        self.shrinkings += [each.id for each in filter(None, [shrunk_from(made, self.backups)])]
        listed = in_order([backup_of(id, made.at_ns, tags_of(made)), *self.backups])
        old = expired(listed, self.keep, UTC, id)
        self.backups = [each for each in listed if each not in old]
        return "".join(each.id for each in self.backups)


def test_backups_by_hand_and_scheduled_ones_never_push_each_other_out() -> None:
    series = Series(LAST)
    series.add("a")
    assert series.add("b", by_hand=True) == "ab"
    assert series.add("c", by_hand=True) == "ac"
    assert series.add("d") == "cd"


def test_a_backup_by_hand_replaces_none_of_the_same_day_until_that_is_a_day_old() -> None:
    series = Series(DAILY)
    series.add("a", by_hand=True)
    assert series.add("b", by_hand=True) == "ab"
    assert series.add("c", hours=24) == "bc"


def test_the_last_backup_before_a_restore_stays_for_30_days_although_the_next_one_goes() -> None:
    series = Series(LAST)
    series.add("a")
    assert series.add("b", generation="1") == "ab"
    assert series.add("c", generation="1", hours=29 * 24) == "ac"
    assert series.add("d", generation="1", hours=25) == "d"


def test_a_restore_that_shows_only_during_a_backup_protects_both_that_may_be_the_last_before_it() -> None:
    made = next_backup(Backup("b", 9), [Backup("a", 1)], guards_size=True, was_replaced=True)
    after = next_backup(Backup("c", 10, generation="1"), [Backup("a", 1), made], guards_size=True)
    assert [each.id for each in after.protects] == ["a", "b"]


def test_each_shrinking_is_reported_and_protects_its_predecessor_for_30_days() -> None:
    series = Series(LAST)
    series.add("a", size=100 * MB)
    assert series.add("b", size=50 * MB) == "b", "half is not less than half"
    assert series.add("c", size=20 * MB) == "bc"
    assert series.add("d", size=2 * MB, hours=20 * 24) == "bcd"
    assert series.add("e", size=1, generation="restored") == "bcde"
    assert series.add("f", size=1, generation="restored", hours=10 * 24) == "cdf"
    assert series.shrinkings == ["b", "c", "d"]


def test_protections_outlast_the_limit_on_tags(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("covey.backups.retention._REPEATED_MAX", 2)
    series = Series(LAST)
    for id in "abcdef":
        series.add(id)
        series.add("0", size=1)
    assert series.add("1", size=1) == "abcdef1"
    assert len(series.backups[-1].protects) == 2


def test_a_protection_outlasts_the_removal_of_the_backup_that_recorded_it() -> None:
    good, found = Backup("a", 1, 9 * MB), BackupFinding(2, backup_id="a")
    made = next_backup(Backup("c", 3, 8 * MB), [good], guards_size=True, shrinking=found)
    assert (expired([good, made], LAST, UTC, "c"), shrunk_from(made, [good])) == ([], None)


def test_the_dumps_of_a_task_that_started_empty_push_out_only_each_other() -> None:
    series = Series(LAST)
    series.add("a")  # of release 0.5.0
    series.add("b", task_id="t1")
    assert series.add("c", task_id="t1") == "ac"
    assert series.add("d", task_id="t2", hours=90 * 24) == "acd"
    series.add("e")  # the volume is at the right path now
    assert series.add("f") == "acdf"


def test_files_are_protected_with_their_dump_without_a_notice_of_their_own() -> None:
    earlier = [Backup("a", 1, 5)]
    made = next_backup(Backup("b", 9, 5), earlier, guards_size=True, dump_has_shrunk=True)
    assert ([each.id for each in made.protects], shrunk_from(made, earlier)) == (["a"], None)
    large = replace(made, size_bytes=9 * MB)
    later = next_backup(Backup("c", 10, 1), [*earlier, large], guards_size=True)
    assert shrunk_from(later, [*earlier, large]) == large, "they still have their own guard"


@pytest.mark.parametrize(("size", "guards_size"), [(MB - 1, True), (9 * MB, False)])
def test_a_small_backup_and_one_without_the_guard_may_shrink(size: int, guards_size: bool) -> None:
    series = Series(LAST, guards_size=guards_size)
    series.add("a", size=size)
    assert (series.add("b", size=1), series.shrinkings) == ("b", [])


def test_a_backup_from_the_future_is_not_the_newest_for_long() -> None:
    series = Series(Retention(last=2))
    series.add("a", hours=3)
    assert series.add("b", hours=-3) == "ab"
    assert series.add("c") == "bc"


@given(st.text(), st.lists(st.text(min_size=1)))
def test_any_text_survives_as_a_tag(text: str, names: list[str]) -> None:
    protects = (Protection("0123abcd", 5 * 10**9, "restore"),)
    made = Backup("a", 1, 2, True, 3, text, protects, text, text, True, tuple(names), 0, tuple(names[::-1]))
    assert backup_of("a", 1, ",".join(tags_of(made)).split(",")) == made


def test_malformed_tags_count_as_none() -> None:
    tags = ("whole", "bytes=²", f"order={'9' * 19}", "protects=a:b:c", "protects")
    assert backup_of("a", 1, tags) == replace(Backup(), id="a", at_ns=1)

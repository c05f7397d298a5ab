"""Each plan of `covey restore` names better copies, what stops, what is given up, and the way back."""

import pytest
from click.testing import CliRunner

from cli.commands import restore as command
from covey.derived.copy_advice import survivors
from covey.derived.known_copies import KnownCopies
from covey.errors import Corrupt, FailedPrecondition
from covey.model.assignments import ReportedTrash, TrashReport
from covey.model.backups import Backup, SeriesEntry
from covey.model.nodes.conditions import DISK_NEARLY_FULL
from covey.model.objects import BackupSource, NodeCondition, SpareCopy
from covey.model.project_data import kept_volume_name
from covey.model.service_restores import ServiceRestorePlan
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.model.volumes import ANONYMOUS_LABEL
from covey.wording.giving_up import cut_off_text, down_text
from manager.store.draft import Draft
from manager.volumes.restores import check_not_restoring
from manager.volumes.spares import record_trash
from tests.support.planners.problems import problems_of
from tests.support.planners.restore_scenes import (
    BOTH,
    NEW,
    MakeScene,
    after_a_return,
    failing,
    from_a_standby,
    from_another_trash,
    from_backups,
    half_restored,
    lost_with_a_dump,
    lost_with_backups,
    lost_with_one_standby,
    saved,
)
from tests.support.planners.restoring_cluster import RestoringCluster

pytestmark = pytest.mark.anyio


def copies_in(text: str) -> list[str]:
    """Return what the first command of a text gives to --from."""
    return text.partition("covey restore ")[2].splitlines()[0].split()[2::2]


def after_a_removal() -> RestoringCluster:
    """The service and its volumes were removed, and it was created again."""
    cluster = saved()
    cluster.remove("svc-db")
    cluster.settle()
    cluster.saved()
    for name in ("data", "more"):
        cluster.trash_volume("c", name)
    cluster.writes = lambda task, each: False
    cluster.deploy("db", "", *BOTH, id="svc-again")
    cluster.settle()
    return cluster


async def test_the_last_files_of_a_removed_volume_are_not_passed_over() -> None:
    cluster = after_a_removal()
    with pytest.raises(
        FailedPrecondition, match=r"(?s)data, more was removed.*all the same: .* --from backup$"
    ) as raised:
        await cluster.command()
    await cluster.command("db", "backup", only_plan=True)
    assert [copies_in(e) for e in cluster.shown.warnings if "was removed" in e] == [
        copies_in(str(raised.value))
    ]
    await cluster.command("db", *copies_in(str(raised.value)))
    assert cluster.serving()[1:] == NEW[1:]


@pytest.mark.parametrize("copies", [(), ("backup",)])
async def test_after_down_and_up_the_backup_of_an_anonymous_volume_has_to_be_named(copies) -> None:
    """The earlier volume has later files."""
    cluster, ids = RestoringCluster(), ("x" * 25, "y" * 25)
    name = kept_volume_name("db", "/files", "1")
    kept = Mount(MountKind.VOLUME, name, "/files", labels={ANONYMOUS_LABEL: ""})
    old, new = (name.replace("{{.Task.Slot}}", "1").replace("{{.Service.ID}}", each) for each in ids)
    cluster.deploy("db", "", kept, id=ids[0])
    cluster.run(3)
    source, backup = BackupSource("db", "1", volume=old), Backup("0123abcd", cluster.now_ns(), path="/files")
    cluster.listed = [SeriesEntry("earlier", source, backups=(backup,))]
    cluster.remove(ids[0])
    cluster.run(3)
    cluster.writes = lambda task, each: False
    cluster.deploy("db", "", kept, id=ids[1])
    cluster.run(3)
    with pytest.raises(FailedPrecondition, match=r"earlier anonymous volumes; .* --from COPY\. Later files"):
        await cluster.command("db", *copies)
    assert [each.name for each in cluster.shown.copies] == ["0123abcd"]
    await cluster.command("db", "0123abcd", only_plan=True)
    assert any(f"restore volume {old} of db.1 to volume {new} on" in each for each in cluster.shown.steps)
    assert any("Later files" in each for each in cluster.shown.warnings)


async def test_a_named_backup_is_compared_with_the_standby() -> None:
    cluster = saved()
    cluster.keep_standby("b", "data", "more")
    cluster.lose("c")
    await cluster.command("db", "backup", only_plan=True)
    (better,) = (each for each in cluster.shown.warnings if "better copy" in each)
    assert "volume data, more" in better
    assert "the standby on b" in better
    await cluster.command("db", *copies_in(better))
    assert cluster.serving() == ("b", "standby of data", "standby of more")
    assert not any("better copy" in each for each in cluster.shown.warnings)


async def test_a_named_backup_is_compared_with_later_ones() -> None:
    cluster = saved()
    cluster.save()
    cluster.lose("c")
    await cluster.command("db", "00000001", only_plan=True)
    (better,) = (each for each in cluster.shown.warnings if "better copy" in each)
    await cluster.command("db", *copies_in(better))
    assert cluster.serving()[1:] == ("backup 3", "backup 4")


async def test_a_diverged_copy_is_not_called_better() -> None:
    cluster = await after_a_return()
    await cluster.command("db", "backup")
    await cluster.command("db", *copies_in(cluster.said[-1].partition("to get them back: ")[2]))
    assert not any("better copy" in each for each in cluster.shown.warnings)
    (other,) = (each for each in cluster.shown.warnings if "may have writes that it lacks" in each)
    await cluster.command("db", *copies_in(other))
    assert cluster.serving() == NEW


async def test_an_empty_start_is_not_told_to_take_a_discarded_backup_while_an_earlier_one_exists() -> None:
    cluster = saved()
    cluster.save()
    await cluster.command("db", "00000001")
    cluster.lose("c")
    cluster.start_empty("svc-db")
    cluster.settle()
    (remedy,) = (each.remedy for each in problems_of(cluster) if each.key == "data-left:db")
    assert "restore a backup, if one was made (covey node recover --replace db c)" in remedy
    assert "the backup of" not in remedy


async def test_discarded_files_are_not_advised_while_a_recovery_takes_a_backup() -> None:
    cluster = await after_a_return()
    cluster.save()
    await cluster.command("db", "c")
    cluster.lose("c")
    known = KnownCopies(cluster.tables)
    assert any(each.is_removed and each.kind == "trash" for each in known.of_volume("data"))
    assert not any(each.is_removed for each in survivors(known, *known.current("data"))[:1])
    texts = " ".join(f"{each.cause} {each.remedy}" for each in problems_of(cluster))
    assert "removed or replaced" not in texts
    assert "no known backup" not in texts
    await cluster.command()
    assert cluster.serving()[1:] == ("backup 1", "backup 2")


def test_replaced_files_that_a_short_disk_has_pinned_count_as_discarded() -> None:
    draft = Draft(saved().tables)
    entry = ReportedTrash("0123456789ab", name="data", cause="restore", is_permanent=True)
    list(record_trash(draft, "c", TrashReport((entry,), ()), 0))
    assert [(e.is_removed, e.is_permanent) for e in draft.all(SpareCopy)] == [(True, True)]


async def test_the_advice_for_a_passed_over_standby_takes_its_volumes_together() -> None:
    cluster = saved()
    cluster.keep_standby("a", "data", "more")
    cluster.lose("c")
    await cluster.command("db", "backup", node="a")
    known = KnownCopies(cluster.tables)
    advice = [e.advice for name in ("data", "more") for e in known.of_volume(name) if e.kind == "trash"]
    assert [len(each.source.split()) for each in advice] == [2, 2]


@pytest.mark.parametrize("make", [from_backups, from_a_standby, from_another_trash])
async def test_a_running_service_is_said_to_stop_and_gets_the_way_back(make: MakeScene) -> None:
    cluster, copies, restored = await make()
    before = cluster.serving()
    await cluster.command("db", *copies)
    steps = cluster.shown.steps
    assert (cluster.serving(), steps[0], steps[-1]) == (restored, "stop db", "start db")
    assert steps[-3].startswith("give up ")
    assert steps[-2].startswith("keep the present files of volume data, more")
    assert not any("better copy" in each for each in cluster.shown.warnings)
    await cluster.command("db", *copies_in(cluster.said[-1].partition("to get them back: ")[2]))
    assert cluster.serving() == before


@pytest.mark.parametrize("make", [from_a_standby, from_another_trash])
async def test_leaving_files_on_a_nearly_full_disk_is_a_risky_change(make: MakeScene) -> None:
    cluster, copies, _ = await make()
    before = cluster.serving()
    cluster.describe(before[0], conditions=(NodeCondition(DISK_NEARLY_FULL),))
    with pytest.raises(FailedPrecondition, match=f"the disk of node {before[0]} is nearly full"):
        await cluster.command("db", *copies)
    assert cluster.serving() == before


@pytest.mark.parametrize("make", [lost_with_backups, lost_with_a_dump, lost_with_one_standby])
async def test_leaving_a_node_that_is_down_has_the_words_of_a_recovery(make: MakeScene) -> None:
    cluster, _, _ = await make()
    await cluster.command(only_plan=True)
    assert cluster.shown.warnings[-2:] == (down_text("c"), cut_off_text("c"))
    assert not any("better copy" in each for each in cluster.shown.warnings)
    assert any(each.startswith("give up what was written after") for each in cluster.shown.steps)


async def test_a_service_without_copies_is_not_told_to_name_one() -> None:
    cluster = RestoringCluster()
    cluster.add("db", *BOTH, saved=False)
    with pytest.raises(FailedPrecondition, match="no other copy of that is known"):
        await cluster.command()
    assert cluster.shown.is_list


@pytest.mark.parametrize(("is_list", "options", "code"), [(True, [], 0), (True, ["-y"], 1), (False, [], 1)])
def test_a_mere_list_is_no_error(
    is_list: bool, options: list[str], code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def follow(self: command._Restore) -> None:
        await self._show(ServiceRestorePlan(refusal="db.1 has its data", is_list=is_list))

    monkeypatch.setattr(command._Restore, "follow", follow)
    monkeypatch.setattr(command.DependentRestarts, "begin_now", lambda *_: None)
    result = CliRunner().invoke(command.restore, ["db", *options])
    assert result.exit_code == code
    assert "db.1 has its data" in (str(result.exception) if code else result.output)


async def test_a_start_during_a_restore_is_told_to_wait() -> None:
    cluster = await half_restored()
    with pytest.raises(FailedPrecondition, match="wait for its end") as raised:
        check_not_restoring(cluster.tables, cluster.service("svc-db"))
    assert "--empty" not in str(raised.value)


async def test_a_damaged_backup_names_the_option_of_this_command() -> None:
    cluster = saved()
    cluster.refuses = failing("load_backup", 1, Corrupt("it is damaged"))
    with pytest.raises(FailedPrecondition, match="it is damaged; name another copy with --from"):
        await cluster.command("db", "backup")

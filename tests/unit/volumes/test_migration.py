"""The records of earlier releases become volumes and bindings by which every task keeps its files."""

from random import Random
from typing import Any

import pytest
from msgspec.structs import replace

from covey.derived.bindings import bound_mounts, placed
from covey.derived.known_copies import PINNED_FOR_GOOD
from covey.derived.migration import NO_VOLUME
from covey.derived.migration.records import migrated
from covey.model.objects import (
    KINDS,
    AwaitedBackup,
    BackupSeries,
    BackupSource,
    Binding,
    BindingUser,
    Cluster,
    LostData,
    MountedStorage,
    Retirement,
    Revision,
    Service,
    SpareCopy,
    Storage,
    SwitchRecord,
    Task,
    UnfinishedRestore,
    Volume,
    VolumeClaim,
    VolumeLocation,
    VolumeMove,
    VolumeStandby,
)
from covey.model.specs import ClusterSpec, DataWait, Mount, OneOff, Placement
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import MountKind, NodeState, ServiceModeKind, TaskState, VolumeFault, VolumeState
from covey.model.volume_states import BUSY, IN_DOUBT, MISSING, NEW, OLD, READY
from covey.problems.facts import ProblemFacts
from covey.problems.unattached import unattached_data
from tests.support.releases.old_records import DATA, OldRecords, homes, volume_on

READ_ONLY = replace(DATA, read_only=True)
FOLDER = Mount(MountKind.BIND, "/srv/app", "/app")
SERIES = BackupSeries("series", source=BackupSource("db", "1", "data", "line"))
LOSS = LostData(1, "gone", "host-gone", ("data",), ("series",), 5)


@pytest.mark.parametrize(
    ("fields", "state", "fault"),
    [
        ({}, READY, VolumeFault.NONE),
        ({"reported": False}, READY, VolumeFault.NONE),
        ({"reported": False, "used": False}, NEW, VolumeFault.NONE),
        ({"lost": True, "used": False}, MISSING, VolumeFault.VANISHED),
        ({"gone_back": True}, MISSING, VolumeFault.GONE_BACK),
        ({"unconfirmed": True}, IN_DOUBT, VolumeFault.VANISHED),
        ({"from_backup": True}, READY, VolumeFault.NONE),
        ({"move": VolumeMove("m", "b")}, READY, VolumeFault.NONE),
        ({"unfinished_restore": UnfinishedRestore("covey again")}, BUSY, VolumeFault.NONE),
    ],
)
def test_a_claimed_copy_is_bound_in_its_state(
    fields: dict[str, Any], state: VolumeState, fault: VolumeFault
) -> None:
    old = OldRecords()
    old.database(**fields)
    volume = volume_on(new := old.result(), "a")
    assert (volume.state, volume.fault, volume.home_name) == (state, fault, "host-a")
    assert volume.is_written is (state is not NEW), "or else its binding would be free"
    assert volume.is_marked is (fault is VolumeFault.GONE_BACK)
    assert homes(new) == {"": "a"}
    assert not new.count(VolumeLocation)


def test_a_volume_keeps_what_its_copy_knew() -> None:
    old, mount = OldRecords(), replace(DATA, subpath="v1", labels={NAMESPACE_LABEL: "shop"})
    old.service("db", mount)
    claims = (VolumeClaim("db", 1, addresses=("10.0.0.5",)),)
    old.copy(
        "a", claims=claims, lineage="line", generation=3, restored_ns=7, created_ns=2, copied_from="/srv"
    )
    old.standby("a", "b", equal_at_ns=8, sent_ns=9)
    volume = volume_on(new := old.result(), "a")
    assert (volume.id, volume.generation, volume.stamp, volume.created_ns) == ("line", 7, 9, 2)
    assert (volume.stack, volume.copied_from, volume.standby) == ("shop", "/srv", VolumeStandby("b", 8))
    (binding,) = new.all(Binding)
    assert (binding.users, binding.addresses) == ((BindingUser("db", "/data", "v1"),), ("10.0.0.5",))


def test_an_unfinished_restore_keeps_its_commands() -> None:
    old = OldRecords()
    old.database(lost=True, unfinished_restore=UnfinishedRestore("covey again", "covey back"))
    work = volume_on(old.result(), "a").operation
    assert work is not None
    assert (work.finish and work.finish.source, work.undo and work.undo.source) == (
        "covey again",
        "covey back",
    )
    assert (work.before, work.to_node_id) == (MISSING, "a")


def test_the_files_from_before_a_move_are_old_and_stay_in_place() -> None:
    old = OldRecords()
    old.service("db")
    old.task("db", "a", state=TaskState.FAILED)
    old.task("db", "b")
    old.copy("a", superseded=True, former_claims=(VolumeClaim("db", 1),), left_ns=4)
    old.copy("b", "db.1")
    old.copy("c", superseded=True, retirement=Retirement(3))
    left = volume_on(new := old.result(), "a")
    assert (left.state, left.retirement, left.left_ns) == (OLD, None, 4)
    assert volume_on(new, "c").retirement == Retirement(3)
    assert homes(new) == {"": "b"}
    assert not any(each.replaced_id for each in new.all(Binding))


def test_an_open_move_and_its_switch_are_cancelled() -> None:
    old, move = OldRecords(), VolumeMove("m", "b")
    old.database(move=move)
    old.copy("b", move=move, superseded=True, leftover=True)
    old.copy("c", move=move, superseded=True, leftover=True, reported=False, used=False)
    old.put(SwitchRecord("m", is_begun=True))
    old.put(done := SwitchRecord("n", is_begun=True, is_switched=True))
    new = old.result()
    assert {each.home: each.state for each in new.all(Volume)} == {"a": READY, "b": OLD}
    ended, restoring = new.all(SwitchRecord)
    assert (ended.has_ended, "cancelled" in ended.error) == (True, True)
    assert restoring == replace(done, meta=restoring.meta)


def test_a_shared_lineage_stays_with_the_claimed_copy() -> None:
    old = OldRecords()
    old.copy("a", lineage="line")
    old.database("b", lineage="line")
    old.copy("c", former_lineage="earlier", awaits_dump=True)
    ids = [volume_on(old.result(), node).id for node in "abc"]
    assert (len(ids[0]), *ids[1:]) == (25, "line", "earlier")


@pytest.mark.parametrize(
    ("sharing", "nodes", "expected"),
    [
        ("", "aa", {"": "a"}),
        ("", "ab", {"web/1": "a", "web/2": "b"}),
        ("separate", "aa", {"web/1": "a", "web/2": "a"}),
    ],
)
def test_replicas_keep_their_copies(sharing: str, nodes: str, expected: dict[str, str]) -> None:
    old = OldRecords()
    old.service("web", replicas=2, placement=Placement(volume_sharing=sharing))
    for node in set(nodes):
        old.copy(node, *(f"web.{slot}" for slot, each in enumerate(nodes, 1) if each == node))
    assert homes(old.result()) == expected


def test_services_on_different_copies_each_keep_theirs() -> None:
    old = OldRecords()
    old.database()
    old.service("other")
    old.copy("b", "other.1")
    assert homes(old.result()) == {"db": "a", "other": "b"}


def test_a_removed_service_finds_its_copy_again() -> None:
    old = OldRecords()
    old.database()
    mounts = (MountedStorage("/var/db", Storage("data", path="/v1")),)
    old.copy("b", claims=(VolumeClaim("former", 1, mounts=mounts),))
    assert homes(new := old.result()) == {"": "a", "former": "b"}
    assert [e.users for e in new.all(Binding) if e.owner] == [(BindingUser("former", "/var/db", "v1"),)]


def test_a_job_gets_the_copy_of_its_last_task_and_a_running_one_goes_on() -> None:
    old = OldRecords()
    old.service("job", kind=ServiceModeKind.REPLICATED_JOB)
    old.task("job", "b", slot=0)
    old.task("job", "a", slot=1, state=TaskState.COMPLETE)
    old.copy("a", "job.1")
    old.copy("b", "job.0")
    assert homes(old.result()) == {"": "a", "job/0": "b"}


def test_slots_of_the_first_releases_keep_the_directories_of_their_last_started_tasks() -> None:
    old = OldRecords(feature_level=1)
    old.service("db")
    old.task("db", "a", state=TaskState.FAILED)
    old.task("db", "b", state=TaskState.FAILED)
    old.task("db", "c", state=TaskState.ASSIGNED)
    volume = volume_on(new := old.result(), "b")
    assert (volume.state, volume.is_written) == (NEW, True), "its node may lack it, which is no loss"
    assert homes(new) == {"": "b"}


def test_a_removed_volume_does_not_come_back_from_the_history_of_tasks() -> None:
    old = OldRecords()
    old.service("db", stopped=True)
    old.task("db", "a", state=TaskState.FAILED)
    old.copy("b", name="other")
    assert [each.name for each in old.result().all(Volume)] == ["other"]


def test_folders_are_bound_by_slot_and_written_only_if_they_were_claimed() -> None:
    old = OldRecords()
    old.service("app", FOLDER, replicas=2)
    old.task("app", "a")
    old.task("app", "b", slot=2)
    old.copy("a", "app.1", name=FOLDER.source, reported=False, from_backup=True)
    assert homes(new := old.result(), FOLDER.source) == {"app/1": "a", "app/2": "b"}
    assert {e.home: (e.state, e.is_written) for e in new.all(Volume)} == {
        "a": (READY, True),
        "b": (READY, False),
    }


@pytest.mark.parametrize(
    ("state", "node", "constraints", "is_bound"),
    [
        (TaskState.RUNNING, NodeState.READY, (), True),
        (TaskState.RUNNING, NodeState.DOWN, (), False),
        (TaskState.FAILED, NodeState.READY, (), False),
        (TaskState.FAILED, NodeState.READY, ("node.hostname==host-b",), True),
    ],
)
def test_a_reader_keeps_another_copy_if_it_runs_there_or_is_kept_off_the_data(
    state: TaskState, node: NodeState, constraints: tuple[str, ...], is_bound: bool
) -> None:
    old = OldRecords()
    old.database()
    old.node("b", node)
    old.service("reader", READ_ONLY, placement=Placement(constraints))
    old.task("reader", "b", state=state)
    old.copy("b", used=False)
    assert homes(old.result()) == ({"": "a", "reader": "b"} if is_bound else {"": "a"})


@pytest.mark.parametrize(
    "fields",
    [
        {"kind": ServiceModeKind.GLOBAL},
        {"kind": ServiceModeKind.REPLICATED_JOB, "one_off": OneOff(as_docker=True)},
    ],
    ids=["global", "docker"],
)
def test_a_task_of_its_node_keeps_a_copy_that_others_have_left(fields: dict[str, Any]) -> None:
    old = OldRecords()
    old.database()
    old.service("each", **fields)
    old.task("each", "b", slot=0)
    old.copy("b", superseded=True, retirement=Retirement())
    volume = volume_on(new := old.result(), "b")
    assert (volume.state, volume.retirement) == (READY, None)
    assert homes(new) == {"": "a", "@b": "b"}


def test_a_volume_on_a_file_server_is_not_bound() -> None:
    old = OldRecords()
    old.service("web")
    old.task("web", "a")
    old.copy("a", shared=True)
    assert (volume_on(new := old.result(), "a").is_remote, homes(new)) == (True, {})


@pytest.mark.parametrize("is_accepted", [False, True])
def test_data_that_an_empty_start_has_left_is_named_until_its_loss_is_accepted(is_accepted: bool) -> None:
    old = OldRecords()
    old.service("db", lost_data=(replace(LOSS, node_id="a", is_accepted=is_accepted),))
    old.copy("a", superseded=True, former_claims=(VolumeClaim("db", 1),), left_by=("db",))
    old.copy("b", "db.1")
    old.put(SERIES)
    (binding,) = (new := old.result()).all(Binding)
    assert binding.replaced_id == ("" if is_accepted else "line")
    assert not any(each.lost_data for each in new.all(Service))


@pytest.mark.parametrize("has_started", [False, True])
def test_the_backups_of_a_removed_node_keep_a_volume(has_started: bool) -> None:
    old = OldRecords()
    old.service("db", lost_data=(LOSS,))
    old.put(SERIES)
    if has_started:
        old.copy("b", "db.1")
    lost = volume_on(new := old.result(), "gone")
    assert (lost.id, lost.home_name, lost.fault) == ("line", "host-gone", VolumeFault.NODE_REMOVED)
    (binding,) = new.all(Binding)
    assert (lost.state, binding.replaced_id) == ((OLD, "line") if has_started else (MISSING, ""))
    assert homes(new) == {"": "b" if has_started else "gone"}


def test_a_restored_cluster_goes_on_waiting() -> None:
    awaited = (
        AwaitedBackup("db", "1", "data", "data", "gone", "host-gone", lineage="line"),
        AwaitedBackup("dumped", "1"),
    )
    old = OldRecords(awaited_backups=awaited, unheard_nodes=("c",))
    old.service("db")
    old.service("dumped", READ_ONLY)
    old.copy("a", name="other", from_backup=True)
    lost = volume_on(new := old.result(), "gone")
    assert (lost.id, lost.state, lost.fault, homes(new)) == (
        "line",
        IN_DOUBT,
        VolumeFault.NODE_REMOVED,
        {"": "gone"},
    )
    assert volume_on(new, "a", "other").state is IN_DOUBT
    assert [each.unloaded for each in new.all(Service)] == [(), ("1",)]
    assert [each.awaited_backups for each in new.all(Cluster)] == [()]


@pytest.mark.parametrize(
    ("pin", "expected"),
    [
        ("", ""),
        ("a.data 2 0 0 0", "line"),
        ("a.data 1 0 0 0", PINNED_FOR_GOOD),
        ("x.data 2 0 0 0", PINNED_FOR_GOOD),
    ],
    ids=["none", "same files", "replaced files", "no copy"],
)
def test_a_pin_names_a_volume_only_if_that_has_the_same_files(pin: str, expected: str) -> None:
    old = OldRecords()
    old.database(lineage="line", created_ns=2)
    old.put(SpareCopy("b.entry", name="data", node_id="b", pinned_for=pin, source_id="a.data"))
    old.copy("c", superseded=True, retirement=Retirement(1, pin))
    (spare,) = (new := old.result()).all(SpareCopy)
    assert (spare.volume_id, spare.source_id, spare.pinned_for) == ("line", "line", expected)
    assert volume_on(new, "c").retirement == Retirement(1, expected)


def test_what_has_no_volume_is_kept() -> None:
    old = OldRecords()
    old.standby("a", "b", equal_at_ns=8)
    old.put(replace(SERIES, good_id="last"))
    old.put(BackupSeries("dumps", source=BackupSource("db", "1", "", "task")))
    (spare,) = (new := old.result()).all(SpareCopy)
    assert (spare.node_id, spare.files_ns, spare.is_standby, spare.pinned_for) == (
        "b",
        8,
        True,
        PINNED_FOR_GOOD,
    )
    assert [(each.has_ended, each.error) for each in new.all(BackupSeries)] == [
        (False, ""),
        (True, NO_VOLUME),
    ]
    of_spare, of_series = unattached_data(ProblemFacts(new, 0))
    assert (of_spare.node_id, of_series.cause) == ("b", NO_VOLUME)


@pytest.mark.parametrize(
    ("wait", "kept"), [(None, None), (DataWait(), None), (DataWait(5, 5), DataWait(5, 5))]
)
def test_only_a_wait_that_a_person_has_set_stays(wait: DataWait | None, kept: DataWait | None) -> None:
    (cluster,) = OldRecords(spec=ClusterSpec(data_wait=wait)).result().all(Cluster)
    assert (cluster.volumes_migrated, cluster.spec.data_wait) == (True, kept)


def test_a_backup_from_the_middle_of_the_migration_gives_the_same_result() -> None:
    old = OldRecords()
    old.database()
    done = old.result().objects()
    assert migrated(each for kind in KINDS for each in done[kind].values()) == [
        each for kind in KINDS for each in done[kind].values()
    ]
    old.put(Volume("stale", name="data", home="a"))
    assert old.result().objects() == done


def odd_records(rng: Random) -> OldRecords:
    """Mix the flags of copies freely. As in every release, a slot that writes and runs claims the copy that it has."""
    old, claims = OldRecords(unheard_nodes=rng.choice([(), ("a",)])), {node: list[str]() for node in "abc"}
    for name in ("one", "two", "three"):
        kind, mount = rng.choice(list(ServiceModeKind)), rng.choice([DATA, READ_ONLY])
        old.service(name, mount, kind=kind, placement=Placement(volume_sharing=rng.choice(["", "separate"])))
        for slot, node in enumerate(rng.choices("abc", k=rng.randrange(3)), 1):
            old.task(
                name, node, slot * (not kind.everywhere), rng.choice([TaskState.RUNNING, TaskState.FAILED])
            )
            claims[node] += [f"{name}.{slot}"] if mount is DATA and not kind.everywhere else []
    for node, slots in claims.items():
        flags = ["lost", "gone_back", "unconfirmed", "from_backup", "borrowed"]
        flags += () if slots else ("superseded", "shared")
        old.copy(
            node, *slots, lineage=rng.choice(["", "line"]), **{each: rng.random() < 0.3 for each in flags}
        )
    return old


def test_no_running_task_is_bound_to_another_node() -> None:
    for seed in range(300):
        new = odd_records(Random(seed)).result()
        new.validate()
        assert new.count(Volume) == 3, seed
        bound = [new.get(Volume, each.volume_id) for each in new.all(Binding)]
        assert all(each is not None and each.state is not OLD for each in bound), seed
        specs = {each.id: each.spec for each in new.all(Revision)}
        for task in placed(new.all(Task)):
            found = {each.volume.home for each in bound_mounts(new, specs[task.revision_id], task)}
            assert found <= {task.node_id}, seed
            assert volume_on(new, task.node_id).state is not OLD, seed

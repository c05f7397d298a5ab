"""Which files a task gets: each row of the table, and the rules for new and free bindings, folders and file servers."""

import pytest
from msgspec.structs import replace

from covey.derived.bindings import is_split, slots_of
from covey.derived.waits import data_wait_ns, service_wait_ns, why_waiting
from covey.derived.wanted_volumes import WaitCause
from covey.errors import FailedPrecondition
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import (
    Binding,
    BindingUser,
    MountInspection,
    Node,
    VolumeClaim,
    VolumeLocation,
    VolumeMark,
    location_id,
)
from covey.model.one_offs import as_one_off, on_node
from covey.model.reasons import TaskReason
from covey.model.specs import FOREVER_NS, ClusterSpec, DataWait, Mount
from covey.model.states import (
    AdviceKind,
    Availability,
    MountKind,
    NodeState,
    TaskState,
    VolumeState,
)
from manager.control.one_offs import changes
from manager.volumes import records
from tests.support.planners.data_cluster import DataCluster, mount, with_mounts
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.scenario import FRESH, spec_with

DATA, READ = mount("data"), mount("data", read_only=True)
NFS = mount("data", volume_options={"type": "nfs", "device": ":/data"})
FOLDER = Mount(MountKind.BIND, "/srv/data", "/data")
SECOND_NS = 10**9


def cause(cluster: DataCluster, id: str) -> WaitCause:
    return why_waiting(cluster.tables, cluster.waiting(id)[0]).cause


def lose(cluster: DataCluster, node: str, seconds: float = 400) -> None:
    cluster.set_node(node, NodeState.DOWN)
    cluster.wait(seconds)


@pytest.mark.parametrize("words", ["image=postgres:16", "image=postgres:16 sharing=separate", ""])
def test_a_database_that_was_moved_and_scaled_does_not_return_to_its_old_files(words: str) -> None:
    cluster = MovingCluster()
    id = cluster.deploy("db", words)
    cluster.move("b")
    cluster.scale(id, 2)
    cluster.wait(20)
    moved = cluster.location("b")
    lose(cluster, "b")
    first = cluster.live(id)[0]
    assert (first.slot, first.node_id, first.volume_ids) == (1, "b", (moved.id,))
    assert first in cluster.waiting(id)
    (left,) = cluster.node_disks.trash["a"]
    assert left.is_written


# --- the rows ---


def test_a_volume_that_nodes_have_on_a_file_server_is_not_bound_and_no_other_node_makes_it_up() -> None:
    cluster = DataCluster()
    for name in "bc":
        cluster.volume(name, "data", used=True, shared=True)
    id = cluster.deploy("web", "replicas=4")
    assert (cluster.spread(id), cluster.homes()) == ({"b": 2, "c": 2}, {})
    lose(cluster, "b", 2)
    assert cluster.where(id) == ["c"] * 4


def test_a_volume_whose_options_turn_out_to_bind_a_file_server_runs_on_any_node() -> None:
    cluster, bound = (
        DataCluster(),
        mount("data", volume_options={"type": "none", "o": "bind", "device": "/nfs"}),
    )
    id = cluster.deploy("web", "", bound)
    cluster.volume("a", "data", shared=True)
    cluster.scale(id, 3)
    cluster.run(2)
    assert cluster.where(id) == ["a", "b", "c"]


@pytest.mark.parametrize("words", ["mode=global", "mode=replicated-job total=3 at-once=3 sharing=separate"])
@pytest.mark.parametrize("volume", [DATA, READ])
def test_global_tasks_and_separate_jobs_get_the_directory_of_their_node(words: str, volume: Mount) -> None:
    cluster = DataCluster()
    cluster.finishes = lambda _task: False
    cluster.deploy()
    id = cluster.deploy("each", words, volume)
    assert sorted(cluster.where(id)) == ["a", "b", "c"]
    assert cluster.homes() == {"": "a", **({} if volume.read_only else {f"@{each}": each for each in "abc"})}


def test_a_container_of_dockers_api_gets_the_directory_of_its_node() -> None:
    cluster = DataCluster()
    cluster.deploy()
    spec = on_node(as_one_off(with_mounts(replace(FRESH, name="one"), DATA), as_docker=True), "b")
    cluster.write(lambda draft: changes.create(draft, spec, cluster.rng, cluster.now_ns(), leased=False))
    cluster.run(1)
    assert cluster.homes() == {"": "a", "@b": "b"}


def test_a_global_task_waits_for_its_vanished_files_and_starts_empty_on_the_same_node() -> None:
    cluster = DataCluster()
    id = cluster.deploy("each", "mode=global")
    lost = cluster.location("b")
    cluster.lose_volume("b", "data")
    cluster.crash(id)
    cluster.wait(200)
    assert (sorted(cluster.where(id)), cause(cluster, id)) == (["a", "c"], WaitCause.MISSING)
    cluster.start_empty(id)
    cluster.run(2)
    assert (sorted(cluster.where(id)), cluster.binding("data", "@b").replaced_id) == (
        ["a", "b", "c"],
        lost.id,
    )


@pytest.mark.parametrize("volume", [DATA, READ])
def test_a_global_task_does_not_get_old_files(volume: Mount) -> None:
    cluster = DataCluster()
    cluster.volume("b", "data", used=True)
    cluster.write(lambda draft: records.supersede(draft, cluster.location("b"), None))
    id = cluster.deploy("each", "mode=global", volume)
    assert (sorted(cluster.where(id)), cause(cluster, id)) == (["a", "c"], WaitCause.OLD_FILES)
    cluster.start_empty(id)
    cluster.run(2)
    assert (sorted(cluster.where(id)), len(cluster.node_disks.trash["b"])) == (["a", "b", "c"], 1)


def test_the_slots_of_a_renamed_separate_service_get_the_volumes_of_their_numbers() -> None:
    cluster = DataCluster()
    cluster.only("c")
    id = cluster.deploy("db", "sharing=separate")
    for replicas, name in ((2, "a"), (3, "b")):
        cluster.only(name)
        cluster.scale(id, replicas)
        cluster.run(1)
    cluster.only("a", "b", "c")
    cluster.remove(id)
    cluster.run(1)
    assert cluster.where(cluster.deploy("new", "sharing=separate replicas=3")) == ["c", "a", "b"]


@pytest.mark.parametrize(("image", "running"), [("web", 4), ("postgres", 3)])
def test_separate_replicas_share_a_node_unless_they_are_databases(image: str, running: int) -> None:
    cluster = DataCluster()
    assert len(cluster.where(cluster.deploy("db", f"sharing=separate replicas=4 image={image}"))) == running


@pytest.mark.parametrize("volume", [DATA, READ])
@pytest.mark.parametrize("is_apart", [True, False])
def test_a_service_that_is_kept_off_the_home_waits_unless_it_is_apart(is_apart: bool, volume: Mount) -> None:
    cluster = DataCluster()
    cluster.deploy("one", "constraint=node.hostname==a" if is_apart else "")
    two = cluster.deploy("two", "constraint=node.hostname==b", volume)
    assert cluster.where(two) == (["b"] if is_apart else [])
    assert cluster.homes() == {"": "a", **({"two": "b"} if is_apart and volume is DATA else {})}


def test_a_service_that_has_had_the_volume_waits_although_it_is_apart_now() -> None:
    cluster = DataCluster()
    cluster.deploy("one", "constraint=node.hostname==a")
    two = cluster.deploy("two")
    cluster.change(two, "constraint=node.hostname==b")
    cluster.run(5)
    assert (cause(cluster, two), cluster.nodes_with()) == (WaitCause.HOME, ["a"])


def test_a_reader_binds_nothing_and_is_stopped_when_a_writer_binds_the_name_elsewhere() -> None:
    cluster = DataCluster()
    reader = cluster.deploy("proxy", "replicas=2", READ)
    assert (cluster.where(reader), cluster.homes()) == (["a", "b"], {})
    writer = cluster.deploy()
    cluster.run(6)
    assert cluster.where(reader) == cluster.where(writer) * 2


def test_a_reader_of_a_template_follows_a_writer_too() -> None:
    cluster, source = DataCluster(), "data-{{.Task.Slot}}"
    cluster.only("a")
    reader = cluster.deploy("proxy", "", mount(source, read_only=True))
    cluster.only("a", "b", "c")
    cluster.run(6)
    writer = cluster.deploy("db", "constraint=node.hostname==b", mount(source))
    cluster.run(6)
    assert cluster.where(reader) == cluster.where(writer) == ["b"]


def test_a_reader_takes_a_bound_candidate_before_another() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c("db", "sharing=separate")
    cluster.volume("a", "data", used=True)
    assert cluster.where(cluster.deploy("proxy", "replicas=2", READ)) == ["c", "c"]


def test_a_reader_cannot_give_up_the_files_of_a_writer() -> None:
    cluster = DataCluster()
    writer, reader = cluster.deploy_on_c(), cluster.deploy("proxy", "data-wait=1s", READ)
    lose(cluster, "c")
    assert "covey service start --empty db" in cluster.waiting(reader)[0].status.err
    with pytest.raises(FailedPrecondition, match="start that service empty: covey service start --empty db"):
        cluster.start_empty(reader)
    cluster.start_empty(writer)
    cluster.run(6)
    assert cluster.where(reader) == cluster.where(writer) == ["a"]


def test_a_reader_can_be_started_empty_if_the_writer_has_nothing_to_start() -> None:
    cluster = DataCluster()
    writer, reader = cluster.deploy_on_c(), cluster.deploy("proxy", "", READ)
    cluster.scale(writer, 0)
    cluster.run(1)
    lose(cluster, "c")
    cluster.start_empty(reader)
    cluster.run(6)
    assert (cluster.where(reader), cluster.homes()) == (["a"], {"": "a"})


def test_a_pending_global_task_goes_with_its_node() -> None:
    cluster = DataCluster()
    id = cluster.deploy("each", "mode=global")
    cluster.lose_volume("b", "data")
    cluster.crash(id)
    cluster.run(6)
    cluster.remove_node("b")
    cluster.run(2)
    assert sorted({each.node_id for each in cluster.tasks(id)}) == ["a", "c"]


def test_an_owner_avoids_the_nodes_on_which_its_sidecar_cannot_start_empty() -> None:
    cluster = DataCluster()
    cluster.only("c")
    owner, spec = cluster.create(replace(FRESH, name="app")), with_mounts(replace(FRESH, name="side"), DATA)
    sidecar = cluster.create(replace(spec, task=replace(spec.task, network_of="app")))
    cluster.run(2)
    cluster.only("a", "b", "c")
    cluster.volume("a", "data", used=True)
    lose(cluster, "c", 2)
    cluster.start_empty(sidecar)
    cluster.run(8)
    assert cluster.where(owner) == cluster.where(sidecar) == ["b"]


def test_a_reader_that_constraints_keep_off_all_writers_can_be_started_empty() -> None:
    cluster = DataCluster()
    cluster.deploy("each", "mode=global constraint=node.hostname==a")
    reader = cluster.deploy("proxy", "constraint=node.hostname==b", READ)
    cluster.start_empty(reader)
    cluster.run(2)
    assert (cluster.where(reader), cluster.homes()) == (["b"], {"@a": "a", "proxy": "b"})


def test_a_reader_that_is_started_empty_leaves_the_unbound_files_as_they_are() -> None:
    cluster = DataCluster()
    cluster.volume("c", "data", used=True)
    reader = cluster.deploy("proxy", "", READ)
    lose(cluster, "c")
    cluster.start_empty(reader)
    cluster.run(6)
    assert (cluster.where(reader), cluster.homes()) == (["a"], {"proxy": "a"})
    assert cluster.location("c").state is VolumeState.READY


@pytest.mark.parametrize("choice", ["use", "empty"])
def test_a_writer_with_several_candidates_waits_for_a_choice(choice: str) -> None:
    cluster = MovingCluster()
    for name in "bc":
        cluster.volume(name, "data", used=True)
    id = cluster.deploy()
    wait = why_waiting(cluster.tables, cluster.waiting(id)[0])
    assert wait.cause is WaitCause.SEVERAL
    assert sorted(e.node_id for e in wait.advice if e.kind is AdviceKind.USE) == ["b", "c"]
    cluster.use("c") if choice == "use" else cluster.start_empty(id)
    cluster.run(2)
    assert cluster.where(id) == ["c" if choice == "use" else "a"]


def test_a_writer_can_be_given_the_files_of_a_global_task() -> None:
    cluster = MovingCluster()
    cluster.deploy("each", "mode=global")
    id = cluster.deploy()
    assert why_waiting(cluster.tables, cluster.waiting(id)[0]).cause is WaitCause.SEVERAL
    cluster.use("c")
    cluster.run(2)
    assert cluster.where(id) == ["c"]


def test_constraints_choose_among_candidates() -> None:
    cluster = DataCluster()
    for name in "bc":
        cluster.volume(name, "data", used=True)
    assert cluster.where(cluster.deploy("db", "constraint=node.hostname!=b")) == ["c"]


def test_a_writer_is_bound_to_its_one_candidate_while_it_waits() -> None:
    cluster = DataCluster()
    cluster.volume("c", "data", used=True)
    lose(cluster, "c", 1)
    id = cluster.deploy()
    assert (cause(cluster, id), slots_of(cluster.tables, cluster.location("c"))) == (
        WaitCause.HOME,
        [(cluster.service(id), 1)],
    )


# --- new and free bindings ---


def test_a_new_binding_awaits_the_first_report_of_each_node_that_is_up() -> None:
    cluster = DataCluster()
    cluster.silent.add("c")
    cluster.write(lambda draft: draft.put(replace(draft.get(Node, "c"), awaits_volumes=True)))
    id = cluster.deploy()
    assert "waits until node c has listed its volumes" in cluster.live(id)[0].status.err
    cluster.silent.clear()
    cluster.volume("c", "data", used=True)
    cluster.run(1)
    assert cluster.where(id) == ["c"]


def test_a_global_task_gets_the_files_that_a_new_host_has_brought() -> None:
    cluster = DataCluster()
    cluster.silent.add("c")
    cluster.write(lambda draft: draft.put(replace(draft.get(Node, "c"), awaits_volumes=True)))
    id = cluster.deploy("each", "mode=global")
    assert cluster.location("c") is None
    cluster.silent.clear()
    cluster.volume("c", "data", used=True, mark=VolumeMark("earlier", 0, 7))
    cluster.run(1)
    assert (len(cluster.where(id)), cluster.binding("data", "@c").volume_id) == (3, "earlier")


def test_while_a_node_is_unheard_only_an_empty_start_binds_a_name() -> None:
    cluster = DataCluster()
    lose(cluster, "c", 1)
    cluster.set_cluster(unheard_nodes=("c",))
    id = cluster.deploy()
    assert cause(cluster, id) is WaitCause.UNHEARD
    cluster.start_empty(id)
    cluster.run(1)
    assert cluster.where(id) == ["a"]


def test_an_unwritten_volume_holds_its_task_only_while_that_may_write() -> None:
    cluster = DataCluster()
    cluster.writes = lambda _task, _mount: False
    id = cluster.deploy_on_c()
    cluster.set_node("c", availability=Availability.DRAIN)
    cluster.run(2)
    assert (cluster.where(id), cluster.binding().replaced_id) == (["a"], "")
    lose(cluster, "a")
    assert cause(cluster, id) is WaitCause.HOME


def test_an_empty_start_gives_up_as_few_volumes_as_possible() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "", DATA, mount("logs"))
    kept = cluster.location("c", "logs")
    cluster.lose_volume("c", "data")
    cluster.crash(id)
    cluster.run(6)
    cluster.start_empty(id)
    cluster.run(6)
    (task,) = cluster.running(id)
    assert task.volume_ids == (cluster.binding().volume_id, kept.id)


def test_a_separate_replica_gets_only_an_empty_volume() -> None:
    cluster = DataCluster()
    id = cluster.deploy("web", "replicas=3 sharing=separate")
    lose(cluster, "a")
    assert cluster.where(id) == ["b", "c"]
    cluster.set_node("a", NodeState.READY)
    cluster.run(2)
    assert cluster.where(id) == ["a", "b", "c"]
    assert not any(each.may_start_empty for each in cluster.tables.all(Binding))


def test_a_release_ends_with_its_service() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c()
    cluster.only("c")
    lose(cluster, "c", 1)
    cluster.start_empty(id)
    cluster.run(1)
    cluster.remove(id)
    cluster.run(1)
    cluster.only("a", "b", "c")
    assert cause(cluster, cluster.deploy(id="again")) is WaitCause.HOME


def test_the_tasks_of_a_volume_that_has_gone_back_are_stopped() -> None:
    cluster = DataCluster()
    writer, reader = cluster.deploy_on_c(), cluster.deploy("proxy", "", READ)
    cluster.volume("c", "data", mark=VolumeMark(cluster.location("c").id))
    cluster.run(2)
    assert [(cluster.where(id), cause(cluster, id)) for id in (writer, reader)] == [
        ([], WaitCause.MISSING)
    ] * 2


def test_a_new_stamp_causes_no_work() -> None:
    cluster = DataCluster()
    cluster.deploy_on_c()
    lose(cluster, "c", 1)
    before = cluster.leader.wake_at_ms
    cluster.write(lambda draft: records.amend(draft, replace(cluster.location("c"), stamp=99)))
    cluster.deliver_commits()
    assert cluster.leader.wake_at_ms == before


# --- waits ---


@pytest.mark.parametrize(
    ("words", "volume", "is_limited"),
    [
        ("replicas=2", DATA, False),
        ("replicas=2 sharing=separate", DATA, True),
        ("replicas=1 sharing=separate", DATA, False),
        ("replicas=2 sharing=separate image=postgres", DATA, False),
        ("replicas=2 sharing=separate", mount("data-{{.Task.Slot}}"), False),
    ],
)
def test_only_separate_replicas_have_a_limit_that_nobody_has_set(
    words: str, volume: Mount, is_limited: bool
) -> None:
    spec = with_mounts(spec_with(FRESH, words.split()), volume)
    assert service_wait_ns(DataCluster().tables, spec) == (120 * SECOND_NS if is_limited else FOREVER_NS)
    assert service_wait_ns(DataCluster(ClusterSpec(data_wait=DataWait(5, 5))).tables, spec) == 5


def test_the_longest_wait_of_the_writers_counts() -> None:
    cluster = DataCluster()
    short, long = cluster.deploy_on_c("db", "data-wait=1s"), cluster.deploy("app", "data-wait=60s")
    cluster.deploy("proxy", "", READ)
    assert data_wait_ns(cluster.tables, cluster.binding()) == 60 * SECOND_NS
    lose(cluster, "c", 40)
    assert cluster.where(short) == []
    cluster.remove(long)
    cluster.run(6)
    assert cluster.where(short) == ["a"]


def test_no_wait_runs_for_a_replica_that_finds_no_room_beside_the_others() -> None:
    cluster = DataCluster()
    id = cluster.deploy("web", "replicas=2 cpus=2 data-wait=1s")
    cluster.wait(100)
    assert (cluster.where(id), cluster.nodes_with()) == (["a"], ["a"])
    assert cluster.waiting(id)[0].status.reason == TaskReason.AWAITS_DATA_FOREVER
    cluster.set_node("a", NodeState.DOWN)
    cluster.run(4)
    assert cluster.where(id) == ["b"]


def test_a_limited_wait_lets_an_update_to_other_constraints_complete() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "data-wait=10s")
    cluster.change(id, "constraint=node.hostname==a")
    cluster.run(9)
    assert cluster.where(id) == ["c"]
    cluster.run(4)
    assert cluster.where(id) == ["a"]


# --- sharing ---


def test_declaring_separate_keeps_the_slots_on_their_volume_and_the_bindings_merge_again() -> None:
    cluster = DataCluster()
    id = cluster.deploy("web", "replicas=2")
    before = cluster.live(id)
    cluster.change(id, "sharing=separate replicas=3")
    cluster.run(2)
    assert cluster.homes() == {"web/1": "a", "web/2": "a", "web/3": "b"}
    cluster.change(id, "sharing= replicas=2")
    cluster.run(2)
    assert is_split(cluster.tables, cluster.revision(id).spec)
    cluster.remove_volume("b", "data")
    cluster.run(1)
    assert (cluster.homes(), cluster.live(id)) == ({"": "a"}, before)


def test_dropping_a_mount_empties_its_target() -> None:
    cluster = DataCluster()
    id = cluster.deploy()
    assert cluster.binding().users == (BindingUser("db", DATA.target),)
    cluster.update(id, with_mounts)
    cluster.run(8)
    assert cluster.binding().users == (BindingUser("db"),)


# --- folders, and databases on file servers ---


@pytest.mark.parametrize(
    ("words", "folder", "seen", "holds"),
    [
        ("", FOLDER, None, True),
        ("sharing=separate image=postgres", replace(FOLDER, target="/var/lib/postgresql/data"), None, True),
        ("sharing=separate", FOLDER, None, False),
        ("", replace(FOLDER, source="/var/log/app"), None, False),
        ("", replace(FOLDER, target="/var/log/nginx"), None, False),
        ("", FOLDER, MountInspection(shared_targets=("/data",)), False),
        ("", FOLDER, MountInspection(file_targets=("/data",)), False),
    ],
)
def test_which_folders_hold_their_task(
    words: str, folder: Mount, seen: MountInspection | None, holds: bool
) -> None:
    cluster = DataCluster()
    cluster.inspections["svc-db"] = seen
    id = cluster.deploy_on_c("db", words, folder)
    lose(cluster, "c")
    assert cluster.where(id) == ([] if holds else ["a"])


def test_the_folders_of_a_global_service_are_not_bound_and_those_of_a_job_by_its_name() -> None:
    cluster = DataCluster()
    cluster.deploy("each", "mode=global", FOLDER)
    assert cluster.homes(FOLDER.source) == {}
    cluster.deploy("job", "mode=replicated-job total=2", FOLDER)
    assert list(cluster.homes(FOLDER.source)) == ["job"]


def test_an_unwritten_folder_holds_nothing() -> None:
    cluster = DataCluster()
    cluster.writes = lambda _task, _mount: False
    id = cluster.deploy("web", "replicas=3", FOLDER)
    lose(cluster, "a", 2)
    assert cluster.where(id) == ["b", "b", "c"]
    assert not any(each.replaced_id for each in cluster.tables.all(Binding))


def test_a_drain_that_is_called_off_returns_the_folder_to_the_task_that_runs() -> None:
    cluster = DataCluster()
    cluster.writes = lambda _task, _mount: False
    id = cluster.deploy_on_c("web", "order=start-first", FOLDER)
    cluster.holds = lambda task, state: task.node_id == "a" and state is TaskState.RUNNING
    cluster.set_node("c", availability=Availability.DRAIN, deadline_s=60)
    cluster.run(2)
    assert cluster.homes(FOLDER.source) == {"web/1": "a"}
    cluster.set_node("c", availability=Availability.ACTIVE)
    cluster.run(2)
    binding = cluster.binding(FOLDER.source, "web/1")
    assert (cluster.running(id)[0].volume_ids, binding.replaced_id) == ((binding.volume_id,), "")


def test_an_empty_start_takes_the_folder_of_the_new_node_even_an_old_one() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "data-wait=0s", FOLDER)
    first = cluster.location("c", FOLDER.source)
    for name in "ac":
        cluster.only(name)
        cluster.crash(id)
        cluster.run(12)
        assert cluster.where(id) == [name]
    assert cluster.binding(FOLDER.source, "db/1").volume_id == first.id


@pytest.mark.parametrize("told", ["nothing", "to stop"])
@pytest.mark.parametrize("end", ["wait", "empty", "removal", "return"])
def test_a_database_on_a_file_server_waits_for_its_silent_node(end: str, told: str) -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("db", "image=postgres:16", NFS)
    lose(cluster, "c", 1)
    if told == "to stop":
        cluster.stop(id)
        cluster.run(1)
        cluster.stop(id, stopped=False)
    cluster.run(2 * 86_400, step_ms=3_600_000)
    assert (cluster.where(id), cause(cluster, id)) == ([], WaitCause.SERVER)
    {
        "wait": lambda: cluster.change(id, "data-wait=1s"),
        "empty": lambda: cluster.start_empty(id),
        "removal": lambda: cluster.remove_node("c"),
        "return": lambda: cluster.set_node("c", NodeState.READY),
    }[end]()
    cluster.run(8)
    assert len(cluster.where(id)) == 1


def test_another_program_on_a_file_server_fails_over_at_once() -> None:
    cluster = DataCluster()
    id = cluster.deploy_on_c("web", "", NFS)
    lose(cluster, "c", 2)
    assert cluster.where(id) == ["a"]


# --- while managers of the last release remain ---


def test_before_the_migration_bound_tasks_restart_at_home_and_others_wait() -> None:
    cluster = DataCluster(feature_level=FEATURE_LEVEL - 1)
    copy = VolumeLocation(location_id("c", "data"), name="data", node_id="c", reported=True, used=True)
    cluster.write(lambda draft: draft.put(replace(copy, claims=(VolumeClaim("db", 1),))))
    bound, new = cluster.deploy("db", "data-wait=1s"), cluster.deploy("new", "", mount("other"))
    each, web = cluster.deploy("each", "mode=global", mount("own")), cluster.deploy("web", "", FOLDER)
    assert [len(cluster.where(id)) for id in (bound, new, each, web)] == [1, 0, 3, 1]
    assert "until all managers are upgraded" in cluster.live(new)[0].status.err
    cluster.crash(bound)
    cluster.run(6)
    assert cluster.where(bound) == ["c"]
    lose(cluster, "c", 20)
    assert cluster.where(bound) == []
    with pytest.raises(FailedPrecondition, match="starting a service empty"):
        cluster.start_empty(bound)

"""What a cluster saves when it has nothing but a destination."""

import re
from collections.abc import Callable
from typing import Any

import pytest
from msgspec.structs import replace

from cli.spec.apply_options import update_spec
from covey.backups.destination import read_destination
from covey.backups.saved_paths import choose_for_path
from covey.backups.selection import ChosenBackup
from covey.client.volumes import NodeVolume
from covey.errors import FailedPrecondition, InvalidArgument
from covey.model.backup_schedules import CLUSTER_DEFAULT, NEVER, VOLUME_DEFAULT
from covey.model.backups import IMAGES, STATE, Backup, SeriesEntry
from covey.model.objects import BackupSettings, BackupSource, ClusterImage, Node
from covey.model.project_data import kept_volume_name, with_kept_volumes
from covey.model.specs import Mount, StoredFileSpec
from covey.model.states import MountKind
from covey.model.volumes import ANONYMOUS_LABEL
from covey.parse.backup import backup_policy
from covey.wording.backup_coverage import coverage_text
from manager.backups.coverage import coverage
from manager.backups.destination import clear_destination, set_destination
from manager.backups.planner import BackupPlanner, request_backups
from manager.backups.restore_plan import plan_restore
from manager.backups.shared_series import as_seen_by, shared_series
from manager.control.clusters import update_cluster
from manager.control.files.changes import create_file
from manager.control.services.backup_notes import backup_warnings
from manager.store.lookup import get_cluster
from tests.support.planners.backup_clusters import POSTGRES, BackupCluster
from tests.support.planners.data_cluster import mount
from tests.support.planners.problems import problems_of

HOUR_S, DAY_S = 3_600, 86_400
SECRET = b"RESTIC_REPOSITORY=s3:https://storage.test/b\nRESTIC_PASSWORD=long\nAWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b"


class NamedCluster(BackupCluster):
    """Nobody has chosen a schedule. It has a destination as release 0.8.0 has stored it."""

    def __init__(self) -> None:
        super().__init__()
        self.set_cluster(spec=replace(get_cluster(self.tables).spec, backup=None, volume_backup=None))
        self.secret = self.add_secret("destination", SECRET)

    def add_secret(self, name: str, data: bytes = b"x") -> Any:
        return self.call(lambda draft: create_file(draft, StoredFileSpec(name=name), data, self.rng, 0))

    def name_destination(self) -> None:
        self.write(lambda draft: set_destination(draft, self.secret, read_destination(SECRET)))
        self.set_cluster(backups=BackupSettings(self.secret.id, "s3:there"))  # as `finish` records it

    def choose(self, **settings: Any) -> None:
        found = get_cluster(self.tables)
        self.write(lambda draft: update_cluster(draft, found.meta.version, replace(found.spec, **settings)))

    def flags(self, id: str, **given: Any) -> None:
        self.update(id, lambda spec: update_spec(spec, given))
        self.run(1)

    def made(self, after_s: float) -> list[BackupSource]:
        """Let all backups succeed that are due by then."""
        sources, begun = list[BackupSource](), self.begun() + self.begun(after_s)
        while begun:
            for each in begun:
                assert not each.obstacle
                self.finish(each)
            sources, begun = [*sources, *(each.series.source for each in begun)], self.begun()
        return sources

    def night(self) -> list[tuple[str, str]]:
        return sorted((each.service, each.volume or "dump") for each in self.made(DAY_S) if each.service)

    def run_now(self, id: str) -> list[BackupSource]:
        asked = self.call(lambda draft: request_backups(draft, self.service(id), self.now_ns()))
        return [each.source for each in asked]

    def undecided(self) -> list[str]:
        return [each.cause for each in problems_of(self) if each.kind == "backup-undecided"]


@pytest.fixture
def cluster() -> NamedCluster:
    made = NamedCluster()
    made.set_cluster(backups=BackupSettings())
    made.name_destination()
    return made


def test_the_state_is_saved_at_once_and_hourly_and_volumes_nightly(cluster: NamedCluster) -> None:
    cluster.write(lambda draft: draft.put(ClusterImage("sha256:1", names=("web:1",))))
    cluster.deploy("web")
    assert set(cluster.made(0)) == {STATE, IMAGES}
    hourly = [each for _ in range(24) for each in cluster.made(HOUR_S)]
    assert (hourly.count(IMAGES), [each.volume for each in hourly if each.service]) == (24, ["data"])
    assert hourly.count(STATE) in (24, 25), "the first backup of a volume is a change"


CHANGES: dict[str, Callable[[NamedCluster], object]] = {
    "a secret": lambda cluster: cluster.add_secret("new"),
    "a join": lambda cluster: cluster.write(lambda draft: draft.put(Node("d"))),
    "a service": lambda cluster: cluster.deploy("other", "", mount("more")),
    "a move": lambda cluster: cluster.write(
        lambda draft: draft.put(replace(cluster.location("a"), home="b"))
    ),
    "a first backup": lambda cluster: cluster.run_now("svc-db"),
}


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize(
    ("policy", "count"), [("@yearly keep-daily=7", 1), ("@yearly keep-last=2", 0), ("@yearly", 0)]
)
def test_the_state_is_saved_soon_after_a_change_unless_that_costs_older_backups(
    cluster: NamedCluster, change: str, policy: str, count: int
) -> None:
    cluster.choose(backup=backup_policy(policy), volume_backup=backup_policy("@yearly"))
    cluster.only("a")
    id = cluster.deploy()
    cluster.made(0)
    cluster.crash(id)
    cluster.run(10)
    assert [each for _ in range(5) for each in cluster.made(20)] == [], "new tasks are no such change"
    CHANGES[change](cluster)
    assert [each for _ in range(3) for each in cluster.made(20)].count(STATE) == count
    assert [each for _ in range(5) for each in cluster.made(20)] == []


def test_a_change_during_a_backup_of_the_state_is_saved_by_the_next_leader(cluster: NamedCluster) -> None:
    cluster.choose(backup=backup_policy("@yearly keep-daily=7"))
    (attempt,) = cluster.begun()
    cluster.add_secret("new")
    assert cluster.begun(20) + cluster.begun(20) == []
    cluster.finish(attempt)
    cluster.planner = BackupPlanner()
    assert cluster.made(20) == [STATE]


def test_a_service_without_volumes_is_not_said_to_wait_for_data(cluster: NamedCluster) -> None:
    id = cluster.deploy("reader", "", mount("data", read_only=True))
    with pytest.raises(FailedPrecondition, match="reader writes to no volume, so it has nothing to save"):
        cluster.run_now(id)


def test_the_anonymous_volumes_of_a_project_are_saved(cluster: NamedCluster) -> None:
    """Their names have the id of the service."""
    names = {"/files": kept_volume_name("app", "/files", "1")}
    cluster.update(
        id := cluster.deploy("app", "", mount("named")), lambda spec: with_kept_volumes(spec, names)
    )
    cluster.run(10)
    kept = names["/files"].replace("{{.Task.Slot}}", "1").replace("{{.Service.ID}}", id)
    assert cluster.night() == [("app", kept), ("app", "named")]


def test_the_backup_of_an_anonymous_volume_goes_to_its_successor_at_the_same_path(
    cluster: NamedCluster,
) -> None:
    names = {"/files": kept_volume_name("app", "/files", "1")}
    cluster.update(
        id := cluster.deploy("app", "", mount("named")), lambda spec: with_kept_volumes(spec, names)
    )
    cluster.run(10)
    new, old = (
        names["/files"].replace("{{.Task.Slot}}", "1").replace("{{.Service.ID}}", e) for e in (id, "x" * 25)
    )
    series = SeriesEntry("earlier", BackupSource("app", "1", volume=old))
    chosen = ChosenBackup(series, Backup("0123abcd", path="/files"))
    plan = plan_restore(cluster.tables, [chosen], "", "", force=True, stops=True)
    assert [each.name for each in plan.volumes] == [new]


def test_the_default_leaves_out_what_says_none_is_separate_or_ends_with_its_task(
    cluster: NamedCluster,
) -> None:
    cluster.flags(cluster.deploy("declines", "", mount("big")), backup="none")
    cluster.flags(cache := cluster.deploy("cache", "", mount("cache")), volume_sharing="separate")
    cluster.flags(cluster.deploy("db", "", POSTGRES), volume_sharing="separate")
    cluster.deploy("scratch", "", mount("tmp-{{.Task.ID}}"))
    cluster.deploy("reader", "", mount("big", read_only=True))
    cluster.deploy("site", "", Mount(MountKind.BIND, "/srv/site", "/site"))
    names = {"/log": kept_volume_name("broker", "/log", "1", is_project=False)}
    cluster.update(cluster.deploy("broker", "", mount("queue")), lambda spec: with_kept_volumes(spec, names))
    cluster.run(10)
    log = names["/log"].replace("{{.Task.Slot}}", "1")
    assert cluster.night() == [("broker", log), ("broker", "queue"), ("db", "rows")]
    rows = coverage(cluster.tables)
    assert [each.name for each in rows if each.schedule] == ["cluster.state", log, "queue", "rows"]
    assert {each.service: each.reason.split(";")[0] for each in rows if not each.schedule} == {
        "cache": "its volumes are separate, and hold no database",
        "declines": "it says none",
        "scratch": "its name has the id of a task, so no later task gets it",
        "site": "it is a folder of the host",
    }
    with pytest.raises(FailedPrecondition, match="its volumes are separate"):
        cluster.run_now(cache)
    cluster.flags(cache, backup="@daily")
    assert ("cache", "cache") in cluster.night()


def test_a_volume_is_saved_once_and_stays_in_its_series(cluster: NamedCluster) -> None:
    web = cluster.deploy("web", "replicas=3")
    assert cluster.night() == [("web", "data")]
    api = cluster.deploy("api")
    assert cluster.night() == [("web", "data")]
    assert [each.service for each in cluster.run_now(api)] == ["web"]
    cluster.made(0)
    cluster.stop(web)
    cluster.run(2)
    assert cluster.night() == [("web", "data")], "api still writes to it"
    cluster.stop(api)
    cluster.run(2)
    assert cluster.night() == []


def test_each_service_of_a_volume_finds_its_files_below_its_own_mount_point(cluster: NamedCluster) -> None:
    cluster.deploy("web")
    cluster.night()
    cluster.deploy("worker", "", replace(mount("data"), target="/media"))
    (known,) = (each for each in cluster.series() if each.source.volume)
    listed = [SeriesEntry(known.id, known.source, backups=(Backup("0123abcd", path="/data"),))]
    for name in ("worker", "worker.1", "worker:0123abcd"):
        (chosen,) = choose_for_path(as_seen_by(cluster.tables, name, listed), name, b"/media/a", above=False)
        assert chosen.series.name == known.id
    assert [shared_series(cluster.tables, each) for each in ("web", "worker.2", known.id)] == [{}] * 3
    cluster.write(lambda draft: draft.put(replace(known, has_ended=True)))
    assert shared_series(cluster.tables, "worker") == {known.id: ("1", "/media")}


def test_a_backup_by_hand_says_why_nothing_can_be_saved(cluster: NamedCluster) -> None:
    with pytest.raises(FailedPrecondition, match="/srv/wiki: it is a folder of the host"):
        cluster.run_now(cluster.deploy("wiki", "", Mount(MountKind.BIND, "/srv/wiki", "/wiki")))


def test_schedules_of_services_replace_the_default_but_not_each_other(cluster: NamedCluster) -> None:
    api, web = cluster.deploy("api"), cluster.deploy("web", "replicas=2")
    cluster.flags(web, backup="@daily")
    assert cluster.night() == [("web", "data")]
    cluster.flags(api, backup="@daily keep-daily=99")
    assert cluster.night() == [("api", "data"), ("web", "data")]
    cluster.flags(api, backup="none")
    cluster.flags(web, backup="default")
    assert cluster.night() == [("web", "data")]


def test_a_dump_stands_for_its_volume_whoever_else_writes_to_it(cluster: NamedCluster) -> None:
    cluster.deploy("agent", "", replace(POSTGRES, target="/mnt"))
    cluster.flags(cluster.deploy("web", "", mount("uploads")), backup="@daily")
    cluster.flags(cluster.deploy("db", "", POSTGRES, mount("uploads")), backup_database="postgres")
    cluster.run(10)
    cluster.made(0)
    begun = [each.item for each in cluster.begun(DAY_S) if each.item.source.service == "db"]
    assert [(each.source.volume, each.beside) for each in begun] == [("", [])]
    assert sorted(each.source.service for each in cluster.series()) == ["", "db", "web"]


def test_one_setting_changes_the_default(cluster: NamedCluster) -> None:
    id = cluster.deploy()
    cluster.choose(volume_backup=backup_policy("@hourly keep-last=2"))
    cluster.choose(volume_backup=None)  # as a command of the last release sends it
    assert [each.volume for each in cluster.made(HOUR_S) if each.service] == ["data"]
    cluster.choose(volume_backup=NEVER, backup=NEVER)
    cluster.write(clear_destination)
    cluster.name_destination()
    assert cluster.made(DAY_S) == []
    with pytest.raises(FailedPrecondition, match="--volume-backup default"):
        cluster.run_now(id)
    for text in ("61 * * * *", "@daily dump-covers=/db", "@daily data=external"):
        with pytest.raises(InvalidArgument, match=r"bad minute|describe one service"):
            cluster.choose(volume_backup=backup_policy(text))


def test_only_schedules_that_somebody_has_given_block_the_removal(cluster: NamedCluster) -> None:
    id = cluster.deploy()
    cluster.night()
    cluster.flags(id, backup="@daily")
    cluster.choose(backup=backup_policy("@daily"))
    with pytest.raises(FailedPrecondition, match="--backup default SERVICE"):
        cluster.write(clear_destination)
    cluster.flags(id, backup="default")
    with pytest.raises(FailedPrecondition, match="cluster update --backup default"):
        cluster.write(clear_destination)
    cluster.choose(backup=CLUSTER_DEFAULT)
    cluster.write(clear_destination)
    assert (cluster.made(DAY_S), cluster.series(), cluster.problems()) == ([], [], [])


@pytest.mark.parametrize("accepts", [True, False])
def test_an_upgraded_cluster_saves_its_state_and_asks_once_about_its_volumes(accepts: bool) -> None:
    cluster = NamedCluster()
    cluster.flags(cluster.deploy("saved", "", mount("own")), backup="@daily")
    cluster.flags(cluster.deploy("declines", "", mount("big")), backup="none")
    cluster.deploy("helper", "", mount("own"))
    assert cluster.undecided() == []
    cluster.deploy("web")
    cluster.deploy("wiki", "", mount("pages"))
    cluster.name_destination()  # again, as a new password does
    assert cluster.made(0) == [STATE]
    assert cluster.night() == [("saved", "own")]
    (cause,) = cluster.undecided()
    assert "the data of web, wiki;" in cause
    cluster.choose(volume_backup=VOLUME_DEFAULT if accepts else NEVER)
    assert cluster.undecided() == []
    assert cluster.night() == [("saved", "own"), ("web", "data"), ("wiki", "pages")][: 3 if accepts else 1]


def test_nothing_begins_by_itself_while_the_last_release_may_lead() -> None:
    cluster = NamedCluster()
    cluster.deploy()
    cluster.set_cluster(feature_level=8)
    cluster.choose(backup=NEVER)
    assert get_cluster(cluster.tables).spec.backup is None, "it would fail on a schedule without times"
    assert (cluster.made(DAY_S), cluster.undecided()) == ([], [])


def test_a_command_without_dump_covers_does_not_displace_the_files_of_its_own_slot(
    cluster: NamedCluster,
) -> None:
    id = cluster.deploy("db", "", mount("rows"), mount("uploads"))
    stable = cluster.revision(id)  # as release 0.8.0 has accepted it
    cluster.write(lambda draft: draft.put(replace(stable, spec=replace(stable.spec, backup_command="dump"))))
    assert cluster.night() == [("db", "dump"), ("db", "rows"), ("db", "uploads")]


def test_the_list_has_sizes_and_the_volumes_that_only_nodes_know(cluster: NamedCluster) -> None:
    cluster.only("a")
    cluster.deploy("web")
    cluster.flags(
        cluster.deploy("pg", "", replace(POSTGRES, kind=MountKind.BIND, source="/srv/pg")),
        backup_database="postgres",
    )
    cluster.run(10)
    (task,) = cluster.running(cluster.deploy("cron", "", Mount(MountKind.VOLUME, "", "/x")))
    cluster.write(lambda draft: draft.put(replace(task, status=replace(task.status, image_volumes=True))))
    volumes = (
        NodeVolume("data", node_id="a", size_bytes=3 * 10**9),
        NodeVolume("forgotten", node_id="a", size_bytes=0),
        NodeVolume("data", node_id="b", superseded=True),
        NodeVolume("f" * 64, node_id="a", labels={ANONYMOUS_LABEL: ""}),
    )
    lines = coverage_text(coverage(cluster.tables), volumes, {"a": "w1"}).splitlines()
    assert [re.split("  +", line.partition(";")[0].partition(" keep-")[0]) for line in lines] == [
        ["SAVED", "SERVICE", "NODE", "SIZE", "SCHEDULE"],
        ["cluster.state", "@hourly"],
        ["/srv/pg (as a dump)", "pg", "w1", "0 3 * * *"],
        ["data", "web", "w1", "3GB", "0 3 * * *"],
        [""],
        ["NOT SAVED", "SERVICE", "NODE", "SIZE", "WHY"],
        ["(anonymous) /x", "cron", "it ends with its task"],
        ["(anonymous) a VOLUME of its image", "cron", "it ends with its task"],
        ["forgotten", "w1", "0B", "no service writes to it"],
    ]


def test_a_dump_is_called_unused_once_and_only_if_no_schedule_applies(cluster: NamedCluster) -> None:
    spec = replace(cluster.revision(cluster.deploy("db", "", POSTGRES)).spec, backup_database="postgres")
    declined = replace(spec, no_backup=True)
    assert backup_warnings(cluster.tables, spec, None, ()) == []
    assert backup_warnings(cluster.tables, declined, declined, ()) == []
    assert backup_warnings(cluster.tables, declined, spec, ()) == [
        "backup: backup-database makes no backups without a schedule; add --backup"
    ]
    cluster.write(clear_destination)
    assert "set a destination" in backup_warnings(cluster.tables, spec, None, ())[0]

"""Clusters of the planners that make backups, lose nodes, and are restored."""

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from covey.backups.selection import ChosenBackup, choose_backups
from covey.derived.recovery_plan import RecoveryPlan, RecoveryStep
from covey.model.backup_schedules import NEVER
from covey.model.backups import Backup, SeriesEntry
from covey.model.cluster.bootstrap import ClusterContent
from covey.model.objects import (
    KINDS,
    Advice,
    BackupSeries,
    BackupSettings,
    Cluster,
    Object,
    Volume,
    VolumeMark,
)
from covey.model.specs import Mount, StoredFileSpec
from covey.model.states import AdviceKind, NodeState
from covey.model.volume_marks import mark_above
from covey.model.volume_sharing import SEPARATE
from covey.parse.backup import backup_policy
from covey.problems.backups import of_series, unloaded_dumps, without_series
from covey.problems.facts import ProblemFacts
from manager.api.status.current_problems import StoreView
from manager.backups.planner import BackupAttempt, BackupPlanner, record_end, record_success
from manager.backups.restore_plan import RestoredVolume, RestorePlan, plan_restore
from manager.backups.restore_progress import (
    WrittenVolume,
    begin_restore,
    mark_to_exceed,
    note_loaded,
    note_written,
    set_awaits_dump,
)
from manager.control.files.changes import create_file
from manager.control.lost_nodes import find_lost_node
from manager.control.node_recovery import plan_recovery
from manager.control.nodes import remove_node
from manager.control.services.changes import start_service
from manager.group.bootstrap.content import restored_content
from manager.store.lookup import find_service, get_cluster
from manager.store.tables import Tables
from tests.support.planners.data_cluster import mount, with_mounts
from tests.support.planners.moving_cluster import MovingCluster
from tests.support.planners.problems import problems_of
from tests.support.planners.scenario import FRESH, spec_with

MINUTE_S = 60
FINISH = Advice(AdviceKind.RESTORE_BACKUP, source="again")


class BackupCluster(MovingCluster):
    """It has no default schedules. The test ends each attempt itself."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self.planner = BackupPlanner()
        self.running_attempts = dict[str, BackupAttempt]()
        secret = self.call(
            lambda draft: create_file(draft, StoredFileSpec(name="backups"), b"keys", self.rng, 0)
        )
        spec = replace(get_cluster(self.tables).spec, backup=NEVER, volume_backup=NEVER)
        self.set_cluster(backups=BackupSettings(secret.id, "s3:there"), spec=spec)

    def deploy_separate(self, replicas: int) -> str:
        """Create the service `db`, each of whose replicas has its own volume `data`."""
        spec = with_mounts(spec_with(replace(FRESH, name="db"), [f"replicas={replicas}"]), mount("data"))
        placement = replace(spec.task.placement, volume_sharing=SEPARATE)
        id = self.create(replace(spec, task=replace(spec.task, placement=placement)))
        self.run(1)
        return id

    def back_up(self, id: str, text: str = "* * * * * keep-last=1", command: str = "") -> str:
        self.update(id, lambda spec: replace(spec, backup=backup_policy(text), backup_command=command))
        self.run(1)
        self.begun()
        return id

    def begun(self, after_s: float = 0) -> list[BackupAttempt]:
        self.now_ms += int(after_s * 1000)
        busy = {name: each.item for name, each in self.running_attempts.items()}
        begun = self.call(lambda draft: self.planner.plan(draft, busy, self.now_ms, self.now_ns()))
        self.running_attempts |= {each.series.id: each for each in begun}
        return begun

    def finish(self, attempt: BackupAttempt, error: str = "") -> None:
        del self.running_attempts[attempt.series.id]
        if error:
            self.planner.note_failure(attempt, self.now_ms)
        else:
            self.write(
                lambda draft: record_success(draft, attempt, "s3:there", Backup("0123abcd", self.now_ns()))
            )
        self.write(lambda draft: record_end(draft, attempt, error, failed=bool(error)))

    def saved(self) -> list[tuple[str, str]]:
        """Let the next backups succeed, and return the series and the node of each."""
        begun = self.begun() + self.begun(MINUTE_S)
        for each in begun:
            assert not each.obstacle
            self.finish(each)
        return [(each.series.id, each.item.node_id) for each in begun]

    def series(self) -> list[BackupSeries]:
        return [each for each in self.tables.all(BackupSeries) if not each.has_ended]

    def problems(self) -> list[str]:
        facts = ProblemFacts(StoreView(self.tables), self.now_ns())
        return [
            f"{each.kind}: {each.text}"
            for each in (*of_series(facts), *without_series(facts), *unloaded_dumps(facts))
        ]

    def restore(self, series: BackupSeries, node: str = "", *, force: bool = False) -> RestorePlan:
        """Do as the leader does, up to the command of a dump."""
        chosen = [ChosenBackup(SeriesEntry(series.id, series.source), Backup("0123abcd"))]
        plan = plan_restore(self.tables, chosen, node, "" if series.source.volume else "psql", force=force)
        self.carry_out(plan)
        self.run(8)
        return plan

    def begin_restore(self, plan: RestorePlan) -> list[Volume]:
        """Leave a restore as it is if it is interrupted before the first volume."""
        if plan.dump:
            self.write(lambda draft: set_awaits_dump(draft, plan, True))
        return self.call(lambda draft: begin_restore(draft, plan, FINISH, self.now_ns(), force=True))

    def load_files(self, node_id: str, name: str, least: VolumeMark) -> VolumeMark:
        """Do as a node that is asked to load a backup."""
        there = self.disks[node_id].get(name)
        mark = mark_above(least.id, [least, there.mark if there and there.mark else least])
        self.volume(node_id, name, used=True, lost=False, mark=mark, restored_ns=self.now_ns())
        return mark

    def write_restored(
        self, plan: RestorePlan, volume: RestoredVolume, before: Volume, undo: Advice | None = None
    ) -> None:
        mark = self.load_files(plan.node.id, volume.name, mark_to_exceed(self.tables, plan, before))
        written = WrittenVolume(volume, before, mark, self.disks[plan.node.id][volume.name].created_ns, undo)
        self.write(lambda draft: note_written(draft, plan, written, self.now_ns()))

    def carry_out(self, plan: RestorePlan) -> None:
        """Write all volumes of a plan."""
        for volume, before in zip(plan.volumes, self.begin_restore(plan), strict=True):
            self.write_restored(plan, volume, before)


HOUR_MS = 3_600_000
POSTGRES = Mount(mount("rows").kind, "rows", "/var/lib/postgresql/data")


class LosingCluster(BackupCluster):
    """Its services begin on node c. `listed` is what the destination has."""

    def __init__(self) -> None:
        super().__init__()
        self.listed = list[SeriesEntry]()
        self.only("c")

    def add(self, name: str, *mounts: Mount, words: str = "", saved: bool = True, **dump: str) -> str:
        id = self.deploy(name, words, *(mounts or [mount(name)]))
        if saved:
            self.update(id, lambda spec: replace(spec, backup=backup_policy("* * * * * keep-last=1"), **dump))
            self.run(1)
        return id

    def lose_c(self) -> None:
        """Make all backups, and let the node fail three hours later."""
        self.only("a", "b", "c")
        for _ in range(8):
            self.saved()
        for each in self.series():
            spec = self.revision(find_service(self.tables, each.source.service).id).spec
            beside = [e.id for e in self.series() if e.source.service == spec.name and e.source.volume]
            backup = Backup(each.good_id, each.good_at_ns)
            if not each.source.volume:
                backup = replace(backup, database=spec.backup_database, beside=tuple(beside))
            self.listed.append(SeriesEntry(each.id, each.source, backups=(backup,)))
        self.now_ms += 3 * HOUR_MS
        self.set_node("c", NodeState.DOWN)
        self.run(2)

    def remove_c(self) -> list[str]:
        risks = self.risks_of(
            lambda: self.write(lambda draft: remove_node(draft, "c", force=False)), accepted=True
        )
        self.run(8)
        self.begun()
        return [each.text for each in risks]

    def recovery(self, *replaced: str, node: str = "c") -> RecoveryPlan:
        return plan_recovery(self.tables, find_lost_node(self.tables, node), self.listed, replaced)

    def take(self, step: RecoveryStep, *, load_fails: bool = False) -> None:
        """Do as the command and the leader do."""
        assert not step.skipped
        ids = [find_service(self.tables, each).id for each in step.stop]
        for id in ids:
            self.stop(id)
        self.run(1)
        chosen = choose_backups(self.listed, step.backups)
        plan = plan_restore(self.tables, chosen, step.node_id, "", force=step.force)
        self.carry_out(plan)
        for id in ids:
            self.write(lambda draft, id=id: start_service(draft, id))
        self.run(8)
        if plan.dump and not load_fails:
            self.write(lambda draft: note_loaded(draft, plan))
        self.begun()

    def problem(self, key: str) -> str:
        return next((each.text for each in problems_of(self) if each.key == key), "")


def backup_of(cluster: MovingCluster) -> list[Object]:
    return [each for kind in KINDS for each in cluster.tables.all(kind)]


def restore(
    cluster: MovingCluster,
    backup: Sequence[Object],
    heard: str = "abc",
    *,
    on: tuple[str, str] = ("b", "b"),
    ended: bool = True,
) -> None:
    """Restore on a host with this id and name. The nodes that are `heard` report; the backup's tasks have `ended`."""
    old = next(each for each in backup if isinstance(each, Cluster))
    content: ClusterContent = restored_content(old, backup, *on, cluster.now_ns())
    kinds = (
        content.nodes,
        content.services,
        content.revisions,
        content.tasks,
        content.stored_volumes,
        content.bindings,
    )
    cluster.tables = Tables()
    cluster.write(lambda draft: [draft.put(each) for kind in ((content.cluster,), *kinds) for each in kind])
    cluster.new_leader()
    if ended:
        cluster.crash("svc-db")
    for node in heard:
        cluster.report_volumes(node)
    cluster.run(10)

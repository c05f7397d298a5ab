"""When the data of a service goes back in time, the leader restarts its dependents, and changes nothing else."""

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from covey.model.objects import DataRewind, Dependent, Revision
from covey.model.rewinds import RewindStatus
from covey.model.specs import Dependency, Mount
from covey.model.stacks import NAMESPACE_LABEL
from covey.model.states import (
    DependencyCondition,
    FailureAction,
    MountKind,
    NodeState,
    TaskState,
    UpdateState,
)
from covey.model.updates.history import rollback_target
from covey.wording.rewinds import left_alone_text, mere_neighbours, plan_lines, restarting_text
from manager.control.services.changes import start_service
from manager.control.volumes.rewinds import list_rewinds, spare_dependents
from manager.store.view import BY_SERVICE
from tests.support.planners.backup_clusters import POSTGRES
from tests.support.planners.data_cluster import FRESH, mount, spec_with, with_mounts
from tests.support.planners.switching_cluster import RenamingCluster

STARTED, COMPLETED = DependencyCondition.SERVICE_STARTED, DependencyCondition.SERVICE_COMPLETED_SUCCESSFULLY


class Shop(RenamingCluster):
    """The service db has the volume `data` on node c. Other services run on node a."""

    def client(
        self, name: str, words: str = "", *mounts: Mount, on: str = "db", how: DependencyCondition = STARTED
    ) -> str:
        spec = spec_with(replace(FRESH, name=name), ["constraint=node.hostname==a", *words.split()])
        spec = replace(spec, depends_on=(Dependency(on, how),) * bool(on), labels={NAMESPACE_LABEL: "shop"})
        self.only("a", "b", "c")
        id = self.create(with_mounts(spec, *mounts))
        self.run(2)
        return id

    def ids(self, service_id: str) -> set[str]:
        return {each.id for each in self.running(service_id)}

    def restore(self) -> None:
        self.restore_volume("c", "data")

    def start(self, service_id: str) -> None:
        self.write(lambda draft: start_service(draft, service_id))

    def status(self) -> RewindStatus:
        (found,) = list_rewinds(self.tables, ["db"], ())
        return found


@pytest.fixture
def shop() -> Shop:
    return Shop()


def test_what_a_service_depends_on_is_not_named_for_a_restart(shop: Shop) -> None:
    shop.client("cache", on="")
    shop.client("other", on="")
    shop.client("queue", on="cache")
    shop.client("db", on="queue")
    assert shop.status().neighbours == ("other",)


def switch(shop: Shop, db: str) -> None:
    shop.lose()
    shop.recover_all()


def restore(shop: Shop, db: str) -> None:
    shop.stop(db)
    shop.run(1)
    shop.restore()
    shop.run(5)
    shop.new_leader()
    shop.start(db)


def remove_volume(shop: Shop, db: str) -> None:
    shop.stop(db)
    shop.run(1)
    shop.remove_volume("c", "data")
    shop.start(db)


def start_elsewhere(shop: Shop, db: str) -> None:
    shop.set_node("c", NodeState.DOWN)
    shop.run(2)
    shop.start_empty(db)


def lose_files(shop: Shop, db: str) -> None:
    shop.lose_volume("c", "data")
    shop.run(8)
    assert shop.status().rewind.count == 0, "its task still runs, but nobody has chosen other data yet"
    shop.crash(db)
    shop.run(8)
    shop.start_empty(db)


def use_old_copy(shop: Shop, db: str) -> None:
    shop.move("a")
    shop.run(8)
    assert shop.status().rewind.count == 0, "a move loses nothing"
    shop.use("c")


@pytest.mark.parametrize("spared", [False, True])
@pytest.mark.parametrize(
    "rewind", [switch, restore, remove_volume, start_elsewhere, lose_files, use_old_copy]
)
def test_each_way_back_restarts_a_dependent_once(
    shop: Shop, rewind: Callable[[Shop, str], None], spared: bool
) -> None:
    db = shop.covered("db", mount("data")) if rewind is switch else shop.add("db", mount("data"), saved=False)
    web = shop.client("web", "replicas=2")
    before = shop.ids(web)
    shop.write(lambda draft: spare_dependents(draft, ["db"], spares=spared))
    rewind(shop, db)
    shop.run(30)
    assert (len(shop.ids(web)), len(shop.ids(web) & before)) == (2, 2 * spared)
    assert len(shop.tasks(web)) == (2 if spared else 4)
    assert (shop.status().rewind.count, shop.status().rewind.spares_dependents) == (1, False)


@pytest.mark.parametrize("is_removed", [False, True])
def test_the_restart_waits_for_the_dump_of_a_recovery(shop: Shop, is_removed: bool) -> None:
    shop.add("db", POSTGRES, backup_database="postgres")
    web = shop.client("web")
    before = shop.ids(web)
    shop.lose_c()
    if is_removed:
        shop.remove_node("c")
    shop.take(shop.recovery("db").steps[0], load_fails=True)
    shop.run(20)
    assert (shop.ids(web), shop.status().is_starting) == (before, False)
    shop.take(shop.recovery("db").steps[0])
    shop.run(20)
    assert len(shop.tasks(web)) == 2
    assert shop.ids(web).isdisjoint(before)


def test_outages_and_the_removal_of_unused_copies_restart_nothing(shop: Shop) -> None:
    db = shop.add("db", mount("data"), mount("old"), saved=False)
    web = shop.client("web")
    shop.crash(db)
    shop.run(8)
    for state in (NodeState.DOWN, NodeState.READY):
        shop.set_node("c", state)
        shop.run(8)
    shop.update(db, lambda spec: with_mounts(spec, mount("data")))
    shop.run(8)
    shop.remove_volume("c", "old")
    shop.run(8)
    assert (len(shop.tasks(web)), shop.status().rewind.count) == (1, 0)


def test_who_is_restarted_and_who_is_named(shop: Shop) -> None:
    db = shop.add("db", mount("data"), saved=False)
    shop.update(db, lambda spec: replace(spec, labels={NAMESPACE_LABEL: "shop"}))
    shop.client("migrate", "mode=replicated-job")
    web = shop.client("web", on="migrate", how=COMPLETED)
    shop.image_volumes = lambda task: shop.service(task.service_id).name == "declares"
    others = [
        shop.client("proxy", on="web"),
        shop.client("replica", "", POSTGRES),
        shop.client("members", "replicas=2", mount("m{{.Task.Slot}}")),
        shop.client("scratch", "", Mount(MountKind.VOLUME, "", "/tmp")),
        shop.client("declares"),
        updating := shop.client("updating"),
    ]
    shop.stop(shop.client("stopped"))
    shop.holds = lambda task, state: task.service_id == updating and state is TaskState.READY
    shop.update(updating, lambda spec: spec, force=True)
    shop.run(1)
    before, own = [shop.ids(each) for each in others], shop.ids(web)
    assert (
        plan_lines([shop.status()], spared=False)[0]
        == "Once db serves, web is restarted; --no-restart leaves it alone."
    )
    restore(shop, db)
    shop.run(20)
    assert [shop.ids(each) for each in others] == before
    assert len(shop.ids(web) - own) == 1
    status = shop.status()
    assert left_alone_text({"db": status.rewind.dependents}, status.neighbours).splitlines()[1:] == [
        "  # covey service restart declares scratch  # a restart empties its anonymous volumes",
        "  covey service restart members  # its replicas are members",
        "  # covey service restart migrate  # a job",
        "  covey service restart proxy  # in the stack, but its depends_on does not lead there",
        "  covey service restart replica  # a database",
        "  # updating: its update is unfinished; the restart follows by itself once that has ended",
    ]


@pytest.mark.parametrize("is_rolled_back", [True, False])
def test_a_dependent_is_restarted_after_its_update_if_that_has_left_its_old_task(
    shop: Shop, is_rolled_back: bool
) -> None:
    db, web = shop.add("db", mount("data"), saved=False), shop.client("web")
    (old,) = shop.ids(web)
    shop.holds = lambda task, state: task.service_id == web and state is TaskState.READY
    shop.update(web, lambda spec: spec_with(spec, ["image=web:2"]))
    shop.run(1)
    restore(shop, db)
    shop.run(10)
    shop.new_leader()
    assert shop.ids(web) == {old}
    if is_rolled_back:
        shop.roll_back(web)
        shop.run(1)
    shop.holds = lambda task, state: False
    shop.run(40)
    assert (len(shop.ids(web) - {old}), shop.service(web).restart_owed_ns) == (1, 0)
    assert shop.service(web).restart_round == is_rolled_back


@pytest.mark.parametrize("changes_at", range(0, 12, 2))
def test_one_replica_at_a_time_is_replaced_whenever_the_leader_changes(shop: Shop, changes_at: int) -> None:
    shop.add("db", mount("data"), saved=False)
    web = shop.client("web", "replicas=3")
    before = shop.ids(web)
    shop.restore()
    for turn in range(150):
        if turn == changes_at:
            shop.new_leader()
        shop.run(0.1)
        assert len(shop.ids(web)) >= 2
    assert (len(shop.ids(web) - before), len(shop.tasks(web))) == (3, 6)
    assert shop.service(web).update_status.state is UpdateState.COMPLETED


@pytest.mark.parametrize("fails", [False, True])
def test_a_restart_changes_no_revision_and_no_target_of_a_rollback(shop: Shop, fails: bool) -> None:
    def history() -> list[Revision]:
        return list(shop.tables.find(Revision, BY_SERVICE, web))

    shop.add("db", mount("data"), saved=False)
    web = shop.client("web")
    rolls_back = replace(shop.revision(web).spec.update, failure_action=FailureAction.ROLLBACK)
    shop.update(web, lambda spec: replace(spec, update=rolls_back), force=True)
    shop.run(20)
    before, old, served = history(), shop.ids(web), shop.revision(web)
    shop.fails = lambda task: (
        TaskState.FAILED if fails and task.service_id == web and task.id not in old else None
    )
    shop.restore()
    shop.run(20)
    status = shop.service(web).update_status
    assert (status.state, "rollback" in status.message) == (
        UpdateState.PAUSED if fails else UpdateState.COMPLETED,
        False,
    )
    assert history() == before
    shop.fails = lambda task: None
    shop.update(web, lambda spec: spec, force=True)
    shop.run(20)
    assert rollback_target(shop.service(web), history()) == served
    shop.roll_back(web)
    shop.run(20)
    assert len(shop.ids(web) - old) == 1


def test_a_second_rewind_takes_over_a_restart_that_has_paused(shop: Shop) -> None:
    shop.add("db", mount("data"), saved=False)
    web = shop.client("web", "replicas=2")
    old = shop.ids(web)
    shop.fails = lambda task: TaskState.FAILED if task.service_id == web and task.id not in old else None
    shop.restore()
    shop.run(10)
    assert shop.service(web).update_status.state is UpdateState.PAUSED
    shop.fails = lambda task: None
    shop.restore()
    shop.run(30)
    assert (len(shop.ids(web) - old), shop.service(web).update_status.state) == (2, UpdateState.COMPLETED)


def test_a_dependent_that_starts_after_the_restarts_is_not_named(shop: Shop) -> None:
    db, web = shop.add("db", mount("data"), saved=False), shop.client("web")
    shop.update(db, lambda spec: replace(spec, labels={NAMESPACE_LABEL: "shop"}))
    shop.stop(web)
    restore(shop, db)
    shop.run(20)
    shop.start(web)
    shop.run(5)
    status = shop.status()
    assert (len(shop.ids(web)), status.rewind.count) == (1, 1)
    assert left_alone_text({"db": status.rewind.dependents}, status.neighbours) == ""


def test_of_several_rewinds_only_those_with_dependents_are_the_reason_for_a_restart() -> None:
    web, job = Dependent(service="web"), Dependent(service="migrate", obstacle="a job")
    outcomes = {"db": [web, job], "wiki": [], "queue": [job], "cache": [web]}
    assert restarting_text(outcomes) == "restarting web, for the older data of db, cache"
    assert restarting_text({"queue": [job]}) == ""


def test_the_dependent_of_one_rewound_service_is_no_mere_neighbour_of_another() -> None:
    db = RewindStatus("db", DataRewind(), (Dependent(service="web"),), ("proxy",))
    files = RewindStatus("files", DataRewind(), (), ("proxy", "web"))
    assert mere_neighbours([db, files]) == {"proxy"}

"""The check reports images that may not read a database's files, and lets a failed change be undone."""

import pytest
from msgspec.structs import replace

from covey.model.objects import Timeline
from covey.model.risks import RiskKind
from covey.model.states import TaskState, UpdateState
from manager.control.services.changes import roll_back_service
from tests.support.planners.data_changes import folder, kinds, on, risks, service, started, updated, volume
from tests.support.planners.data_cluster import DataCluster, with_mounts
from tests.support.planners.scenario import spec_with

HOME, PG = "/var/lib/postgresql", "/var/lib/postgresql/data"
MAJOR, EARLIER = [RiskKind.OTHER_MAJOR], [RiskKind.EARLIER_IMAGE]


def database(image: str, *mounts, words: str = ""):
    return service(f"image={image} restart-delay=1s {words}", *mounts or [volume(target=PG)])


def crash(cluster: DataCluster, after_ms: int) -> None:
    """End the running task, as its node reports that."""
    while not cluster.running("svc-db"):
        cluster.run(1, step_ms=250)
    (task,) = cluster.running("svc-db")
    timed = replace(task, timeline=Timeline({"started": 100, "stopped": 100 + after_ms}))
    cluster.write(lambda draft: draft.put(timed))
    cluster.report(task, TaskState.FAILED)
    cluster.plan()


def rolled_back(cluster: DataCluster, number: int = 0) -> list[RiskKind]:
    version = cluster.service("svc-db").meta.version
    return kinds(
        cluster,
        lambda: cluster.write(
            lambda d: roll_back_service(d, "svc-db", version, number, cluster.rng, now_ns=1)
        ),
    )


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (database("postgres:16"), database("postgres:17-alpine"), MAJOR),
        (database("postgres:17"), database("postgres:16"), MAJOR),
        (database("postgres:17"), database("postgres:18", volume(target=HOME)), MAJOR),
        (database("postgres:17"), database("postgres:18", volume("new", HOME)), MAJOR),
        (database("postgres:16", folder(target=PG)), database("postgres:17", folder(target=PG)), MAJOR),
        (database("postgres:17.1"), database("postgres:17.2"), []),
        (database("postgres:17"), database("postgres:latest"), []),
        (database("postgres:16"), database("pgautoupgrade/pgautoupgrade:17"), []),
        (database("mariadb:10"), database("mariadb:11"), []),
    ],
)
def test_another_major_version(before, after, expected) -> None:
    assert updated(started(before), lambda _: after) == expected


def test_the_steps_begin_with_a_destination_and_the_writers() -> None:
    cluster = started(service("depends=db", volume("own"), name="app"), started(database("postgres:17")))
    (risk,) = risks(cluster, lambda: cluster.update("svc-db", lambda _: database("postgres:18")))
    steps = [each.partition("#")[0].strip() for each in risk.text.splitlines()[1:]]
    assert steps[:2] == ["covey backup destination SECRET", "covey service stop app"]
    assert f"--mount-rm {PG} --mount-add source=db-pg18,target={HOME}" in risk.text


@pytest.mark.parametrize(
    ("lives_ms", "expected"),
    [([300], []), ([2000] * 7, []), ([2001], EARLIER), ([9000, *[300] * 7], EARLIER)],
)
@pytest.mark.parametrize("images", [("postgres:17", "postgres:18"), ("mariadb:10", "mariadb:11")])
def test_a_database_goes_back_if_all_new_tasks_have_exited_at_once(images, lives_ms, expected) -> None:
    cluster = started(database(images[0]))
    cluster.update("svc-db", lambda _: database(images[1]))
    cluster.run(2)
    for each in lives_ms:
        crash(cluster, each)
    assert rolled_back(cluster) == expected


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (database("registry.example:5000/library/postgres:16"), EARLIER),
        (database("quay.example/coreos/etcd:v3.6", volume()), EARLIER),
        (database("rabbitmq:4.1", volume(target="/var/lib/rabbitmq")), EARLIER),
        (service(backup_database="redis"), EARLIER),
        (service("", volume(target="/var/lib/mysql")), EARLIER),
        (service(), []),
    ],
)
def test_only_a_rollback_of_a_databases_image_is_risky(spec, expected) -> None:
    cluster = started(spec_with(spec, ["digest=sha256:1"]))
    updated(cluster, lambda each: spec_with(each, ["cpus=0.1"]))
    assert rolled_back(cluster) == []
    assert updated(cluster, lambda each: spec_with(each, ["digest=sha256:2"])) == []
    assert rolled_back(cluster) == expected


def test_the_earlier_files_can_be_deployed_after_a_major_version_that_has_exited() -> None:
    cluster = started(database("postgres:16"))
    cluster.update("svc-db", lambda _: database("postgres:17"))
    cluster.run(2)
    crash(cluster, 300)
    assert updated(cluster, lambda _: database("postgres:16")) == []


def test_an_accepted_constraint_is_no_risk_of_a_later_image() -> None:
    cluster = started(database("postgres:16.1"))
    cluster.update("svc-db", lambda _: on("none")(database("postgres:16.2")))
    cluster.run(2)
    assert updated(cluster, lambda spec: spec_with(spec, ["image=postgres:16.3"])) == []


def test_a_crash_hides_no_earlier_change_of_the_volume() -> None:
    cluster = started(database("postgres:16"))
    updated(cluster, lambda spec: with_mounts(spec, volume("new", PG)))
    cluster.update("svc-db", lambda spec: spec_with(spec, ["image=postgres:17"]))
    cluster.run(2)
    crash(cluster, 300)
    assert rolled_back(cluster, 1) == [RiskKind.OTHER_FILES]


@pytest.mark.parametrize(
    ("life_ms", "state"), [(300, UpdateState.ROLLBACK_STARTED), (2500, UpdateState.PAUSED)]
)
def test_an_automatic_rollback_follows_the_same_rule(life_ms: int, state: UpdateState) -> None:
    cluster = started(database("mariadb:10", words="action=rollback"))
    cluster.update("svc-db", lambda spec: spec_with(spec, ["image=mariadb:11"]))
    cluster.run(2)
    crash(cluster, life_ms)
    assert cluster.service("svc-db").update_status.state is state


@pytest.mark.parametrize("action", ["rollback", "pause"])
def test_a_failed_update_that_has_only_added_a_volume_goes_back(action: str) -> None:
    cluster = started(before := service(f"action={action}"))
    cluster.update("svc-db", lambda spec: with_mounts(spec, volume(), volume("cache", "/cache")))
    cluster.run(3)
    crash(cluster, 2500)
    if action == "pause":
        assert rolled_back(cluster) == []
    assert cluster.revision("svc-db").spec.task == before.task
    assert cluster.nodes_with("cache")


def test_a_volume_that_a_successful_update_has_added_is_still_protected() -> None:
    cluster = started(service())
    updated(cluster, lambda spec: with_mounts(spec, volume(), volume("uploads", "/uploads")))
    assert rolled_back(cluster) == [RiskKind.OTHER_FILES]

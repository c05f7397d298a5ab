"""What an update that fails does if the revision before it needs a secret that was removed."""

from collections.abc import Callable
from random import Random

import pytest

from covey.model.objects import Service, StoredFile
from covey.model.specs import (
    ContainerSpec,
    FileReference,
    ServiceMode,
    ServiceSpec,
    StoredFileSpec,
    TaskSpec,
    UpdateConfig,
)
from covey.model.states import FailureAction, TaskState, UpdateState
from manager.control.files.changes import create_file, remove_file, update_file
from manager.control.services.changes import create_service, roll_back_service, update_service
from manager.store.draft import Draft
from tests.support.planners.planner_cluster import PlannerCluster

RNG = Random(1)
SECOND_NS = 1_000_000_000


def web(image: str, *secrets: str) -> ServiceSpec:
    container = ContainerSpec(image=image, secrets=tuple(FileReference(name) for name in secrets))
    rules = UpdateConfig(
        parallelism=0, start_deadline_ns=5 * SECOND_NS, failure_action=FailureAction.ROLLBACK
    )
    return ServiceSpec("web", task=TaskSpec(container=container), mode=ServiceMode(replicas=2), update=rules)


@pytest.fixture
def cluster() -> PlannerCluster:
    """Two tasks run with the first version of the secret `db`."""
    cluster = PlannerCluster()
    cluster.node("n")
    cluster.describe("n", feature_level=2)
    cluster.write(lambda draft: create_file(draft, StoredFileSpec(name="db"), b"one", RNG, 1))
    cluster.write(lambda draft: create_service(draft, web("web:1", "db"), RNG))
    cluster.run(1)
    assert len(cluster.running(service(cluster).id)) == 2
    return cluster


def service(cluster: PlannerCluster) -> Service:
    (found,) = cluster.tables.all(Service)
    return found


def update(cluster: PlannerCluster, spec: ServiceSpec) -> None:
    found = service(cluster)
    cluster.write(lambda draft: update_service(draft, found.id, found.meta.version, spec, RNG))


def revoke(draft: Draft) -> None:
    (file,) = draft.all(StoredFile)
    update_file(draft, file.id, file.meta.version, file.spec, b"two", RNG, 1, revoke=True)


def remove(draft: Draft) -> None:
    (file,) = draft.all(StoredFile)
    remove_file(draft, file.id)


@pytest.mark.parametrize(
    ("change", "secrets", "reason"),
    [
        (remove, (), "no rollback: secret: 'db' was removed"),
        (revoke, ("db",), "secret or config was revoked"),
    ],
)
def test_an_update_that_fails_pauses_if_the_old_secret_is_gone(
    cluster: PlannerCluster, change: Callable[[Draft], None], secrets: tuple[str, ...], reason: str
) -> None:
    cluster.holds = lambda task, state: state is TaskState.STARTING and task.desired_state.wants_up
    if not secrets:
        update(cluster, web("web:1"))
        cluster.run(3)  # nothing runs with the secret any more
    cluster.write(change)
    cluster.run(10)
    status = service(cluster).update_status
    assert status.state is UpdateState.PAUSED
    assert reason in status.message


def test_a_rollback_replaces_tasks_that_have_a_revoked_version(cluster: PlannerCluster) -> None:
    before = {task.id for task in cluster.live(service(cluster).id)}
    cluster.write(revoke)
    found = service(cluster)
    cluster.write(
        lambda draft: roll_back_service(draft, found.id, found.meta.version, 1, RNG, now_ns=cluster.now_ns())
    )
    cluster.run(5)
    running = cluster.running(found.id)
    assert len(running) == 2
    assert not before & {task.id for task in running}

"""Secrets and configs in the managers' store: versions, the services that use them, and who may have the data."""

import pytest
from msgspec.structs import replace

from covey.errors import AlreadyExists, Conflict, FailedPrecondition, InvalidArgument, PermissionDenied
from covey.model.objects import FileContent, Revision, StoredFile, Task, TaskStatus
from covey.model.specs import ContainerSpec, FileReference, ServiceMode, ServiceSpec, StoredFileSpec, TaskSpec
from covey.model.states import FileKind, ServiceModeKind, TaskState
from manager.control.files.changes import check_file, create_file, remove_file, update_file
from manager.control.files.references import fetch_content
from manager.control.services.changes import (
    create_service,
    remove_service,
    roll_back_service,
    update_service,
)
from manager.leader.invariants import validate
from tests.support.planners.cluster_objects import change
from tests.support.planners.file_store import DB, RNG, FileStore


def web(*secrets: str, name: str = "web", kind: ServiceModeKind = ServiceModeKind.REPLICATED) -> ServiceSpec:
    references = tuple(FileReference(each) for each in secrets)
    container = ContainerSpec(image="img:1", secrets=references)
    return ServiceSpec(name, task=TaskSpec(container=container), mode=ServiceMode(kind))


@pytest.fixture
def world() -> FileStore:
    world = FileStore()
    world.do(create_file, DB, b"one", RNG, 1)
    return world


def test_a_new_version_updates_the_services_that_use_it_and_a_rollback_brings_the_old_one_back(
    world: FileStore,
) -> None:
    world.do(create_service, web("db"), RNG)
    world.do(create_service, web(name="other"), RNG)
    assert world.pins() == [("db", 1)]
    assert world.renew(b"two") == ["web"]
    assert world.pins() == [("db", 2)]
    world.do(roll_back_service, world.service().id, world.service().meta.version, 0, RNG, now_ns=3)
    assert world.pins() == [("db", 1)]


def test_other_updates_keep_the_version(world: FileStore) -> None:
    world.do(create_service, web("db"), RNG)
    assert world.renew(b"two", roll=False) == []
    revision = world.tables.get(Revision, world.service().revision_id)
    assert revision is not None
    container = replace(revision.spec.task.container, env=("A=1",))
    spec = replace(revision.spec, task=replace(revision.spec.task, container=container))
    world.do(update_service, world.service().id, world.service().meta.version, spec, RNG)
    assert world.pins() == [("db", 1)]


def test_a_job_does_not_run_again_because_of_a_secret(world: FileStore) -> None:
    world.do(create_service, web("db", kind=ServiceModeKind.REPLICATED_JOB), RNG)
    assert world.renew(b"two") == []
    assert world.pins() == [("db", 1)]


def test_the_same_data_is_no_new_version(world: FileStore) -> None:
    world.do(create_service, web("db"), RNG)
    assert world.renew(b"one") == []
    assert [version.number for version in world.secret().versions] == [1]


def test_a_job_whose_version_was_revoked_can_be_updated(world: FileStore) -> None:
    world.do(create_service, web("db", kind=ServiceModeKind.REPLICATED_JOB), RNG)
    world.renew(b"two", revoke=True)
    revision = world.tables.get(Revision, world.service().revision_id)
    assert revision is not None
    version = world.service().meta.version
    world.do(update_service, world.service().id, version, revision.spec, RNG, force=True)
    assert world.pins() == [("db", 2)]


def test_one_secret_by_two_names_is_refused(world: FileStore) -> None:
    with pytest.raises(InvalidArgument, match="'/run/secrets/db' is given twice"):
        world.do(create_service, web("db", world.secret().id), RNG)


def test_versions_that_no_revision_needs_are_deleted(world: FileStore) -> None:
    world.renew(b"two")
    assert [version.number for version in world.secret().versions] == [2]
    assert [content.data for content in world.tables.all(FileContent)] == [b"two"]


def test_a_revoked_version_is_gone_and_a_rollback_takes_the_newest(world: FileStore) -> None:
    world.do(create_service, web("db"), RNG)
    world.renew(b"two", revoke=True)
    assert [content.data for content in world.tables.all(FileContent)] == [b"two"]
    world.do(update_service, world.service().id, world.service().meta.version, web("db"), RNG, force=True)
    world.do(roll_back_service, world.service().id, world.service().meta.version, 1, RNG, now_ns=3)
    assert world.pins() == [("db", 2)]


def test_what_a_service_uses_is_not_removed(world: FileStore) -> None:
    world.do(create_service, web("db"), RNG)
    with pytest.raises(FailedPrecondition, match="secret db is used by service web"):
        world.do(remove_file, world.secret().id)
    world.do(update_service, world.service().id, world.service().meta.version, web(), RNG)
    world.do(remove_file, world.secret().id)
    assert not list(world.tables.all(FileContent))
    with pytest.raises(FailedPrecondition, match="'db' was removed"):
        world.do(roll_back_service, world.service().id, world.service().meta.version, 1, RNG, now_ns=3)


def test_a_service_that_is_being_removed_keeps_no_secret(world: FileStore) -> None:
    """`docker stack rm` removes the secrets right after the services, while tasks are still stopping."""
    world.do(create_service, web("db"), RNG)
    service = world.service()
    world.do(lambda draft: draft.put(Task("t1", service_id=service.id, revision_id=service.revision_id)))
    world.do(remove_service, service.id)
    assert world.service().pending_delete
    world.do(remove_file, world.secret().id)
    assert not [each for each in validate(world.tables) if "db" in each]


def test_tasks_that_an_update_stops_keep_no_secret(world: FileStore) -> None:
    world.do(create_service, web("db"), RNG)
    old = Task("t1", service_id=world.service().id, revision_id=world.service().revision_id)
    world.do(lambda draft: draft.put(old))
    world.do(update_service, world.service().id, world.service().meta.version, web(), RNG)
    with pytest.raises(FailedPrecondition, match="db is used by a task of web"):
        world.do(remove_file, world.secret().id)
    world.do(lambda draft: draft.put(replace(draft.get(Task, "t1") or old, desired_state=TaskState.SHUTDOWN)))
    world.do(remove_file, world.secret().id)


def test_bad_requests_name_the_value(world: FileStore) -> None:
    with pytest.raises(AlreadyExists, match="secret db already exists"):
        world.do(create_file, DB, b"x", RNG, 1)
    world.do(create_file, replace(DB, kind=FileKind.CONFIG), b"x", RNG, 1)
    with pytest.raises(Conflict):
        world.do(update_file, world.tables.all(StoredFile)[0].id, 99, DB, b"x", RNG, 1)
    spec = web("db")
    container = replace(spec.task.container, secrets=(FileReference("db", version=7),))
    spec = replace(spec, task=replace(spec.task, container=container))
    with pytest.raises(InvalidArgument, match="'db' has no version 7; choose one of: 1"):
        world.do(create_service, spec, RNG)


@pytest.mark.parametrize(
    ("spec", "data", "words"),
    [
        (DB, b"", "there is no data"),
        (DB, bytes(500 * 1024 + 1), "512001 bytes are more than the maximum of 512000"),
        (replace(DB, name="a/b"), b"x", "'a/b' is not a valid name"),
        (
            replace(DB, templated=True),
            b"a\n{{if}}",
            "secret db: the template in line 2 is not valid",
        ),
        (replace(DB, labels={"a=b": ""}), b"x", "label"),
    ],
)
def test_what_cannot_be_stored_is_refused(spec: StoredFileSpec, data: bytes, words: str) -> None:
    with pytest.raises((FailedPrecondition, InvalidArgument), match=words):
        check_file(spec, data)


def test_only_the_node_of_a_live_task_gets_the_data(world: FileStore) -> None:
    world.do(create_service, web("db"), RNG)
    service, file = world.service(), world.secret()
    task = Task(id="t", service_id=service.id, revision_id=service.revision_id, node_id="n1")
    change(world.tables, task)
    assert fetch_content(world.tables, "n1", "t", file.id, 1) == (file, b"one")
    for node, version in (("n2", 1), ("n1", 2)):
        with pytest.raises(PermissionDenied):
            fetch_content(world.tables, node, "t", file.id, version)
    for changed in (
        {"status": TaskStatus(TaskState.FAILED)},
        {"desired_state": TaskState.SHUTDOWN},
    ):
        present = world.tables.get(Task, "t")
        assert present is not None
        change(world.tables, replace(task, meta=present.meta, **changed))
        with pytest.raises(PermissionDenied):
            fetch_content(world.tables, "n1", "t", file.id, 1)

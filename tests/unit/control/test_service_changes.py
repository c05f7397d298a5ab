"""Rolling back, stopping, starting and forcing a service; and who is named as the author in its history."""

from collections.abc import Callable
from random import Random
from typing import TypeVar

import pytest
from msgspec.structs import replace

from covey.errors import Conflict, CoveyError, FailedPrecondition, InvalidArgument
from covey.model.objects import Revision, Service, Task, TaskStatus, UpdateStatus
from covey.model.specs import (
    ContainerSpec,
    EndpointSpec,
    NetworkAttachmentSpec,
    PortConfig,
    ServiceMode,
    ServiceSpec,
    TaskSpec,
)
from covey.model.states import ServiceModeKind, TaskState, UpdateState
from covey.model.updates.stable_revision import current_revision
from covey.v1.control_pb2 import ServiceDetail
from covey.wire.method import Caller, Role
from manager.control.services import (
    create_service,
    roll_back_service,
    service_detail,
    start_service,
    stop_service,
    update_service,
)
from manager.control.services.details import author_of
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.planners.cluster_objects import change, two_nodes_one_service

T = TypeVar("T")
SPEC = ServiceSpec(name="api", task=TaskSpec(container=ContainerSpec(image="demo/api:1")))


def image(spec: ServiceSpec, name: str) -> ServiceSpec:
    return replace(spec, task=replace(spec.task, container=replace(spec.task.container, image=name)))


class StoredService:
    """A store, and one service on it that is changed as people would."""

    def __init__(self, spec: ServiceSpec = SPEC) -> None:
        self.tables = two_nodes_one_service()
        self._rng = Random(2)
        self._id = self.do(lambda draft: create_service(draft, spec, Random(1), "the first")).id

    def do(self, act: Callable[[Draft], T]) -> T:
        draft = Draft(self.tables)
        result = act(draft)
        if transaction := draft.transaction():
            self.tables.commit(transaction)
        return result

    @property
    def service(self) -> Service:
        present = self.tables.get(Service, self._id)
        assert present is not None
        return present

    @property
    def revision(self) -> Revision:
        return current_revision(self.tables, self.service)

    @property
    def detail(self) -> ServiceDetail:
        return service_detail(self.tables, self.service)

    def update(self, spec: ServiceSpec, *, force: bool = False) -> None:
        version = self.service.meta.version
        self.do(
            lambda draft: update_service(draft, self._id, version, spec, self._rng, force=force, author="bob")
        )

    def roll_back(self, number: int = 0, behind: int = 0) -> Revision:
        version = self.service.meta.version - behind
        return self.do(
            lambda draft: roll_back_service(
                draft, self._id, version, number, self._rng, now_ns=7, author="carol"
            )
        )

    def set_status(self, state: UpdateState) -> None:
        change(self.tables, replace(self.service, update_status=UpdateStatus(state, 1, 0, "why")))

    def task(self, slot: int, state: TaskState, revision: str = "", node: str = "n1") -> None:
        change(
            self.tables,
            Task(
                id=f"{slot}{node}{self.revision.number}{revision}",
                service_id=self._id,
                revision_id=revision or self.revision.id,
                slot=slot,
                node_id=node,
                status=TaskStatus(state=state),
                desired_state=TaskState.COMPLETE,
            ),
        )


def test_a_rollback_makes_a_revision_that_names_the_restored_one() -> None:
    stage = StoredService()
    first = stage.revision
    stage.update(replace(image(SPEC, "demo/api:2"), mode=ServiceMode(replicas=4)))
    assert stage.roll_back().number == 1
    back = stage.revision
    assert (back.number, back.restores, back.author) == (3, 1, "carol")
    assert back.restart_generation == first.restart_generation  # what still runs of it is right as it is
    assert back.spec == replace(SPEC, mode=ServiceMode(replicas=4))  # how many was not what went wrong
    status = stage.service.update_status
    assert (status.state, status.started_at_ns) == (UpdateState.ROLLBACK_STARTED, 7)


def test_any_stored_revision_can_be_restored_by_number() -> None:
    stage = StoredService()
    for tag in "234":
        stage.update(image(SPEC, f"demo/api:{tag}"))
    assert stage.roll_back(2).number == 2
    assert stage.revision.spec.task.container.image == "demo/api:2"
    for number in (5, 9):
        with pytest.raises(InvalidArgument, match=f"revision: .*{number}"):
            stage.roll_back(number)


def test_a_rollback_needs_an_older_revision_and_the_current_version() -> None:
    stage = StoredService()
    with pytest.raises(FailedPrecondition, match="no earlier version"):
        stage.roll_back()
    stage.update(image(SPEC, "demo/api:2"))
    with pytest.raises(Conflict):
        stage.roll_back(behind=1)


def test_a_rollback_does_not_take_a_port_from_another_service() -> None:
    published = replace(SPEC, endpoint=EndpointSpec(ports=(PortConfig(target_port=80, published_port=8080),)))
    stage = StoredService(published)
    stage.update(SPEC)
    other = replace(published, name="other")
    stage.do(lambda draft: create_service(draft, other, Random(9)))
    with pytest.raises(CoveyError, match="port 8080/tcp is taken by service other"):
        stage.roll_back()


def test_force_replaces_all_tasks() -> None:
    stage = StoredService()
    stage.update(SPEC)
    assert stage.revision.number == 1
    stage.update(SPEC, force=True)
    assert (stage.revision.number, stage.revision.restart_generation) == (2, 2)
    assert stage.revision.author == "bob"


@pytest.mark.parametrize(
    ("paused", "goes_on"),
    [
        (UpdateState.PAUSED, UpdateState.UPDATING),
        (UpdateState.ROLLBACK_PAUSED, UpdateState.ROLLBACK_STARTED),
    ],
)
def test_an_update_without_changes_resumes_a_paused_rollout(
    paused: UpdateState, goes_on: UpdateState
) -> None:
    stage = StoredService()
    stage.set_status(paused)
    stage.update(SPEC)
    assert (stage.service.update_status.state, stage.revision.number) == (goes_on, 1)


def test_an_update_without_changes_does_nothing_else() -> None:
    stage = StoredService()
    for state in (UpdateState.NONE, UpdateState.UPDATING, UpdateState.COMPLETED):
        stage.set_status(state)
        stage.update(SPEC)
        assert stage.service.update_status.state is state


def test_a_stopped_service_keeps_its_definition() -> None:
    stage = StoredService()
    before = stage.service
    stage.do(lambda draft: stop_service(draft, before.id))
    assert stage.service.stopped
    assert replace(stage.service, stopped=False, meta=before.meta) == before
    stage.do(lambda draft: start_service(draft, before.id))
    assert not stage.service.stopped


JOB = replace(
    SPEC, mode=ServiceMode(kind=ServiceModeKind.REPLICATED_JOB, total_completions=5, max_concurrent=2)
)


def test_a_job_counts_the_slots_completed_in_this_run() -> None:
    stage = StoredService(JOB)
    assert (stage.detail.desired, stage.detail.completed) == (2, 0)
    old = stage.revision.id
    stage.task(0, TaskState.COMPLETE)
    stage.update(image(JOB, "demo/api:2"))
    assert stage.detail.completed == 0
    for slot in range(4):
        stage.task(slot, TaskState.COMPLETE)
    stage.task(3, TaskState.COMPLETE, node="n2")  # a lost node came back, and had done it too
    stage.task(4, TaskState.COMPLETE, old)
    assert (stage.detail.desired, stage.detail.completed) == (1, 4)


def test_a_global_job_counts_nodes() -> None:
    stage = StoredService(replace(SPEC, mode=ServiceMode(kind=ServiceModeKind.GLOBAL_JOB)))
    stage.task(0, TaskState.COMPLETE, node="n1")
    stage.task(0, TaskState.RUNNING, node="n2")
    assert (stage.detail.running, stage.detail.desired, stage.detail.completed) == (1, 1, 1)


def test_a_rollback_keeps_the_services_networks() -> None:
    spec = replace(SPEC, task=replace(SPEC.task, networks=(NetworkAttachmentSpec(target="net"),)))
    stage = StoredService(spec)
    stage.update(image(spec, "demo/api:2"))
    stage.roll_back()
    assert [n.target for n in stage.revision.spec.task.networks] == ["net"]


@pytest.mark.parametrize(
    ("caller", "said"),
    [
        (Caller(Role.LOCAL), "root on host1"),
        (Caller(Role.LOCAL, user="alice"), "root on host1 (alice)"),
        (Caller(Role.LOCAL, via="n2", user="alice"), "root on host2 (alice)"),
        (Caller(Role.MANAGER, "n2", host="192.0.2.2"), "manager host2"),
        (Caller(Role.MANAGER, "gone"), "manager gone"),
    ],
)
def test_a_history_names_the_author(caller: Caller, said: str) -> None:
    assert author_of(two_nodes_one_service(), caller, "n1") == said


def test_the_author_is_named_as_far_as_the_store_knows() -> None:
    assert author_of(Tables(), Caller(Role.LOCAL), "") == "root on this host"

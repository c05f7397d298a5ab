"""Secrets and configs of tasks: fetched before the container is created, waited for, and never saved."""

import msgspec
import pytest

from agent.runtime.runtime import ContainerFile
from agent.tasks.events import (
    ActionFailure,
    AssignmentsReceived,
    AttachNetwork,
    CreateContainer,
    FailureKind,
    FetchFiles,
    RemoveContainer,
)
from agent.tasks.task_files import FetchedFile, WantedFile, container_files
from covey import limits
from covey.errors import InvalidArgument
from covey.model.objects import Node
from covey.model.specs import ContainerSpec, FileReference
from covey.model.states import TaskState
from covey.model.templates.template import Facts
from tests.support.agents.task_host import FATAL, TaskHost, full, revision, task

S = TaskState
DB = FileReference("f1", "db", 2, uid=7, mode=0o400)
CONF = FileReference("f2", "conf", 1, target="/etc/app.conf")
WITH_FILES = revision(secrets=(DB,), configs=(CONF,))
NO_MANAGER = ActionFailure(
    FailureKind.NOT_ATTEMPTED, "waiting for secret db, which no manager can provide now"
)


def until(host: TaskHost, kind: type) -> object:
    """Carry out the task's actions until the next one is of this kind."""
    while not isinstance(host.pending["t1"], kind):
        host.finish("t1")
    return host.pending["t1"]


def assigned(desired: S = S.RUNNING, **settings: bool) -> TaskHost:
    host = TaskHost(**settings)
    host.settle()
    message = full(task("t1", desired), revisions=[WITH_FILES])
    message = msgspec.structs.replace(
        message, changed=msgspec.structs.replace(message.changed, nodes=(Node(id="n1"),))
    )
    host.step(AssignmentsReceived(message))
    return host


def test_the_container_gets_its_files_as_the_spec_says() -> None:
    host = assigned()
    assert until(host, FetchFiles) == FetchFiles(
        "t1", (WantedFile("secret db", "f1", 2), WantedFile("config conf", "f2", 1))
    )
    assert any(isinstance(effect, AttachNetwork) for effect in host.effects)
    create = until(host, CreateContainer)
    assert isinstance(create, CreateContainer)
    assert create.container.files == (
        ContainerFile("/run/secrets/db", b"secret db {{.Task.Slot}}", 7, 0, 0o400),
        ContainerFile("/etc/app.conf", b"config conf {{.Task.Slot}}"),
    )
    assert "Slot" not in repr(host.effects), "no data in logs"
    host.run()
    assert host.state("t1") is S.RUNNING
    assert b"Slot" not in msgspec.json.encode(list(host.disk.values()))
    assert host.tasks.records["t1"].files is None


def test_templates_in_files_are_filled_in_for_each_task() -> None:
    create = until(assigned(templated=True), CreateContainer)
    assert isinstance(create, CreateContainer)
    assert [file.data for file in create.container.files] == [b"secret db 1", b"config conf 1"]


def test_a_task_waits_for_a_manager_however_long_and_says_for_what() -> None:
    host = assigned()
    for _ in range(limits.task_attempts_max + 5):
        until(host, FetchFiles)
        host.finish("t1", NO_MANAGER, done=False)
        assert host.state("t1") is S.PREPARING
        assert host.reports[-1].status.err == f"{NO_MANAGER.text}; trying again"
        host.tick(limits.task_retry_delay_ms)
    host.run()
    assert host.state("t1") is S.RUNNING


def test_what_was_removed_rejects_the_task() -> None:
    host = assigned()
    until(host, FetchFiles)
    host.finish("t1", FATAL, done=False)
    assert (host.state("t1"), host.reports[-1].status.err) == (S.REJECTED, FATAL.text)


def test_a_task_that_is_to_stop_waits_no_longer() -> None:
    host = assigned()
    until(host, FetchFiles)
    host.step(AssignmentsReceived(full(task("t1", S.SHUTDOWN), revisions=[WITH_FILES])))
    assert host.cancelled == {"t1"}
    host.finish("t1", NO_MANAGER, done=False)
    assert host.state("t1") is S.SHUTDOWN


def test_a_container_that_is_created_again_gets_its_files_again() -> None:
    host = assigned(S.READY)
    host.run()
    assert host.state("t1") is S.READY
    host = host.reboot()
    until(host, RemoveContainer)
    until(host, FetchFiles)
    create = until(host, CreateContainer)
    assert isinstance(create, CreateContainer)
    assert len(create.container.files) == 2


def test_a_template_can_name_the_other_files_and_variables_of_the_service() -> None:
    text = b'{{secret "db"}} {{secret "/run/secrets/db"}} {{config "/etc/app.conf"}} {{env "A"}}{{env "B"}}'
    spec = ContainerSpec(env=("A=1=2",), secrets=(DB,), configs=(CONF,))
    fetched = (FetchedFile("f1", 2, b"sesame"), FetchedFile("f2", 1, text, templated=True))
    assert container_files(spec, fetched, Facts())[1].data == b"sesame sesame " + text + b" 1=2"
    wrong = FetchedFile("f2", 1, b'{{secret "other"}}', templated=True)
    with pytest.raises(InvalidArgument, match="config conf has a template that names secret 'other'"):
        container_files(spec, (fetched[0], wrong), Facts())

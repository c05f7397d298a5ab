"""`covey service start` after a rewind, with a real control API and simulated agents."""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from msgspec.structs import replace

from cli.app import run
from covey.feature_level import FEATURE_LEVEL
from covey.model.objects import Cluster, Meta, Revision, Task
from manager.store.draft import Draft
from manager.store.lookup import find_service
from manager.volumes.rewinds import note_rewind
from tests.support.commands.cli_command import SHORT_MONITOR, covey
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix


@pytest.fixture
def cluster() -> Iterator[FakeCluster]:
    """The service app runs, and depends on db, which is stopped and has got older data."""

    def rewind(draft: Draft) -> None:
        for task in list(draft.all(Task)):
            draft.put(replace(task, status=replace(task.status, image_volumes=False)))
        note_rewind(draft, find_service(draft, "db").id, 1)

    with TemporaryDirectory(prefix=f"{prefix()}-data-") as folder, FakeCluster(Path(folder)) as made:
        made.change(
            lambda draft: draft.put(replace(next(iter(draft.all(Cluster))), feature_level=FEATURE_LEVEL))
        )
        covey(made, "service", "create", "--name", "db", *SHORT_MONITOR, "db")
        covey(made, "service", "create", "--name", "app", "--depends-on", "db", *SHORT_MONITOR, "app")
        covey(made, "service", "stop", "db")
        made.change(rewind)
        yield made


def test_the_start_waits_for_the_restart_and_a_second_one_says_nothing(cluster: FakeCluster) -> None:
    assert "app is restarted" in covey(cluster, "service", "start", "db")[1]
    assert "app" not in covey(cluster, "service", "start", "db")[1]


def test_the_flag_leaves_the_dependent_alone_and_names_the_command(cluster: FakeCluster) -> None:
    said = covey(cluster, "service", "start", "--no-restart", "db")[1]
    assert "covey service restart app  # --no-restart was given" in said
    assert "is restarted" not in said


def test_the_command_fails_if_a_dependent_does_not_come_up(cluster: FakeCluster) -> None:
    def break_image(draft: Draft) -> None:
        """Only new tasks get it, since the restart generation stays."""
        service = find_service(draft, "app")
        revision = replace(draft.get(Revision, service.revision_id), id="second", meta=Meta(), number=2)
        draft.put(replace(service, revision_id=revision.id, last_revision_number=2))
        task = replace(revision.spec.task, container=replace(revision.spec.task.container, image="broken"))
        draft.put(replace(revision, spec=replace(revision.spec, task=task)))

    cluster.change(break_image)
    said = covey(cluster, "service", "start", "db", code=1)[1]
    assert "app has not come up after its restart" in said
    assert "rollback" not in said


def test_a_command_that_fails_takes_its_flag_back(cluster: FakeCluster) -> None:
    covey(cluster, "backup", "restore", "--no-restart", "db", code=3)  # this manager has no backups
    assert "app is restarted" in covey(cluster, "service", "start", "db")[1]


def test_the_end_of_a_call_may_come_after_its_loop() -> None:
    async def own_loop() -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    calls = []
    run(own_loop).call_soon_threadsafe(calls.append, "late")
    assert calls == []

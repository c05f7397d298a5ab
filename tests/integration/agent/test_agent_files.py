"""Secrets between managers and agents, over real TLS."""

import asyncio
import logging
from pathlib import Path
from random import Random

import pytest

import covey.wire  # noqa: F401  before grpc
from agent.session.manager_session import ManagerSession
from agent.tasks.io.file_fetcher import FileFetcher
from agent.tasks.task_files import FetchedFile, WantedFile
from covey.errors import NotFound, PermissionDenied, Unavailable
from covey.identity import NodeIdentity
from covey.model.objects import (
    FileContent,
    FileVersion,
    NodeDescription,
    Revision,
    StoredFile,
    Task,
    content_id,
)
from covey.model.specs import FileReference, StoredFileSpec
from covey.model.states import NodeRole, TaskState
from covey.wire.channel import connect_control
from covey.wire.server import serve_control
from covey.wire.services import DispatcherService
from manager.control.files.file_server import FileServer
from manager.store.draft import Draft
from manager.store.tables import Tables
from tests.support.agents.agent_node import AUTHORITY, Node, play, registered
from tests.support.agents.fake_manager import FakeManager
from tests.support.agents.task_host import full, revision, task

WITH_SECRET = revision(secrets=(FileReference("f1", "db", 1),))
DB = WantedFile("secret db", "f1", 1)


def test_a_task_waits_for_its_secret_and_keeps_it(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG)

    async def story(node: Node, manager: FakeManager) -> None:
        async with node.agent():
            await registered(manager)
            manager.say(full(task("t1"), revisions=[WITH_SECRET]))
            await manager.until(lambda: "t1" in manager.statuses and bool(manager.statuses["t1"].err))
            said = manager.statuses["t1"].err
            assert said.startswith("waiting for secret db, which no manager can provide now: ")
            assert "there is no leader" in said
            manager.files["f1"] = b"sesame"
            await manager.until(lambda: manager.state("t1") is TaskState.RUNNING)
        manager.files.clear()
        async with node.agent():
            await registered(manager, 2)
            assert [file.data for file in node.host.containers["t1"].spec.files] == [b"sesame"]

    play(tmp_path, story)
    assert not [path for path in tmp_path.iterdir() if path.is_file() and b"sesame" in path.read_bytes()]
    assert "sesame" not in caplog.text


def store_of(node_id: str) -> Tables:
    """A store with a secret, and a task on a node that uses it."""
    tables = Tables()
    draft = Draft(tables)
    draft.put(StoredFile(id="f1", spec=StoredFileSpec(name="db"), versions=(FileVersion(1, 6, 1),)))
    draft.put(FileContent(id=content_id("f1", 1), file_id="f1", version=1, data=b"sesame"))
    draft.put(WITH_SECRET)
    draft.put(Task(id="t1", service_id="web", revision_id=WITH_SECRET.id, node_id=node_id))
    tables.commit(draft.transaction())
    assert tables.get(Revision, WITH_SECRET.id) is not None
    return tables


def test_a_node_gets_the_secrets_of_its_own_tasks_and_no_others(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("covey.limits.file_piece_bytes", 4)
    own, other = AUTHORITY.node(), AUTHORITY.node()
    manager = AUTHORITY.node(NodeRole.MANAGER)

    async def main() -> None:
        store = store_of(own.identity.node_id)
        files = FileServer(store, Random(1), "m1")  # type: ignore[arg-type]
        busy = FakeManager(AUTHORITY)
        silent = await busy.serve()
        others = [each for each in busy.bindings() if each.method is not DispatcherService.fetch_file]
        server = await serve_control(
            "127.0.0.1:0",
            [*files.node_bindings(), *others],
            lambda: manager,
            lambda _id, _method: NodeRole.WORKER,
        )

        def fetcher(identity: NodeIdentity, *managers: str) -> FileFetcher:
            session = ManagerSession(NodeDescription(), managers, Random(1))
            return FileFetcher(lambda address: connect_control(address, identity), session, Random(1))

        try:
            found = await fetcher(own, silent, server.address).fetch("t1", [DB])
            assert found == (FetchedFile("f1", 1, b"sesame"),)
            with pytest.raises(PermissionDenied, match=f"node {other.identity.node_id} runs no task t1"):
                await fetcher(other, server.address).fetch("t1", [DB])
            assert f"node {other.identity.node_id} was refused the data of f1" in caplog.text
            with pytest.raises(Unavailable, match="waiting for secret db"):
                await fetcher(own, silent).fetch("t1", [DB])
            draft = Draft(store)
            draft.delete(StoredFile, "f1")
            store.commit(draft.transaction())
            with pytest.raises(NotFound, match="was removed"):
                await fetcher(own, server.address).fetch("t1", [DB])
        finally:
            await server.stop(0)
            await busy.stop()

    asyncio.run(main())

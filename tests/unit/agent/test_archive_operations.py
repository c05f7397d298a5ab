"""Copying files from and to containers, as the agent does it."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from agent.calls.archive_operations import ArchiveOperations
from agent.calls.received_call import ReceivedCall
from agent.runtime.runtime import Container
from covey.archives.packing import pack_listed
from covey.errors import CoveyError
from covey.v1.archives_pb2 import ArchiveWritten, PathStatus, ReadArchive, ReadPathStatus, WriteArchive
from covey.v1.node_calls_pb2 import EndOfInput, NodeCallRequest, NodeCallResponse
from tests.fakes.fake_runtime import FakeRuntime
from tests.support.agents.task_host import TaskHost
from tests.support.data import odd_tree

END = NodeCallRequest(end_of_input=EndOfInput())


class Node:
    """A node with one container, whose root is `root`."""

    def __init__(self, root: Path) -> None:
        self.runtime = FakeRuntime()
        self.runtime.host.files["a"] = root
        parts: Any = type(
            "Parts", (), {"runtime": self.runtime, "tasks": TaskHost().tasks, "owner_of": lambda _task_id: ""}
        )
        self.operations = ArchiveOperations(parts).operations()

    async def call(self, *requests: NodeCallRequest) -> list[NodeCallResponse]:
        """Make a call, with what follows the first request as its input."""
        if not self.runtime.host.containers:
            await self.runtime.create(Container(id="a", layers=(), args=("sleep",)))

        async def input() -> AsyncIterator[NodeCallRequest]:
            for each in requests[1:]:
                yield each

        operation: Callable[[ReceivedCall], AsyncGenerator[NodeCallResponse, None]]
        operation = self.operations[requests[0].WhichOneof("kind") or ""]
        requests[0].task_id = "a"
        return [response async for response in operation(ReceivedCall(requests[0], input()))]


def status(node: Node, path: str) -> PathStatus:
    asked = NodeCallRequest(read_path_status=ReadPathStatus(path=path))
    return asyncio.run(node.call(asked))[0].path_status


def test_a_tree_there_and_back(tmp_path: Path) -> None:
    tree = odd_tree.make(tmp_path / "tree")
    node = Node(tmp_path)
    first, *others = asyncio.run(
        node.call(NodeCallRequest(read_archive=ReadArchive(path="/tree", name="copy", sparse=True)))
    )
    assert first.path_status.name == "tree"
    data = [NodeCallRequest(data=each.data) for each in others]
    asked = NodeCallRequest(write_archive=WriteArchive(path="/", keep_owners=True, keep_kinds=True))
    (done,) = asyncio.run(node.call(asked, *data, END))
    assert done.archive_written.bytes > 300_000
    assert odd_tree.describe(tmp_path / "copy") == odd_tree.describe(tree)


def test_where_links_lead(tmp_path: Path) -> None:
    (tmp_path / "dir").mkdir()
    (tmp_path / "dir" / "one").symlink_to("../two")
    (tmp_path / "two").symlink_to("/dir/three")
    (tmp_path / "loop").symlink_to("loop")
    node = Node(tmp_path)
    assert status(node, "/dir/one").link_target == "/dir/three", "which does not exist"
    (tmp_path / "dir" / "three").touch()
    assert status(node, "/dir/one").link_target == "/dir/three"
    assert status(node, "loop").link_target == "/loop"
    assert status(node, "/../..").name == "/"


@pytest.mark.parametrize(
    ("requests", "words"),
    [
        ((NodeCallRequest(read_archive=ReadArchive(path="/no")),), "find the file /no in container a"),
        ((NodeCallRequest(read_archive=ReadArchive(path="")),), "'' is not a path"),
        ((NodeCallRequest(read_path_status=ReadPathStatus(path="/file/x")),), "find the file /file/x"),
        ((NodeCallRequest(write_archive=WriteArchive(path="/no")), END), "find the file /no in container a"),
        ((NodeCallRequest(write_archive=WriteArchive(path="/file")), END), "/file is not a directory"),
        ((NodeCallRequest(write_archive=WriteArchive(path="/")),), "no data"),
        (
            (NodeCallRequest(write_archive=WriteArchive(path="/")), NodeCallRequest(data=b"x")),
            "not sent completely",
        ),
    ],
)
def test_what_is_refused(tmp_path: Path, requests: tuple[NodeCallRequest, ...], words: str) -> None:
    (tmp_path / "file").touch()
    with pytest.raises(CoveyError, match=words):
        asyncio.run(Node(tmp_path).call(*requests))
    assert [each.name for each in tmp_path.iterdir()] == ["file"]


def test_nothing_is_written_to_a_task_that_has_ended(tmp_path: Path) -> None:
    node = Node(tmp_path)
    status(node, "/")
    node.runtime.host.end("a", 0)
    with pytest.raises(CoveyError, match="has ended"):
        asyncio.run(node.call(NodeCallRequest(write_archive=WriteArchive(path="/")), END))


def synced(node: Node, files: list[tuple[str, str]], remove: list[str]) -> ArchiveWritten:
    asked = WriteArchive(path="/", keep_kinds=True, inherit_owners=True, remove=remove)
    data = [NodeCallRequest(data=each) for each in pack_listed(files)]
    return asyncio.run(node.call(NodeCallRequest(write_archive=asked), *data, END))[0].archive_written


def test_paths_are_removed_before_listed_files_are_written(tmp_path: Path) -> None:
    root, here = tmp_path / "root", tmp_path / "here"
    for name in (
        "root/app/old/a",
        "root/app/used/own",
        "root/app/kind",
        "here/kind/new",
        "here/kind/unlisted",
    ):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(name)
    (root / "link").symlink_to("/app")
    files = [(f"{here}/{name}", f"app/{name}") for name in ("gone", "kind", "kind/new")]
    remove = ["/link/old/a", "/app/old", "/app/used", "/app/kind", "/no/such", "/app/used/own/below", "/link"]
    assert synced(Node(root), files, remove).has_removed
    left = sorted(str(each.relative_to(root)) for each in root.rglob("*"))
    assert left == ["app", "app/kind", "app/kind/new", "app/used", "app/used/own"]


@pytest.mark.parametrize("path", ["/", "/app/..", "/app/", "/a\0"])
def test_only_names_can_be_removed(tmp_path: Path, path: str) -> None:
    with pytest.raises(CoveyError, match="cannot be removed"):
        synced(Node(tmp_path), [], [path])

"""Reads about a node share their connections, and ask only for what they show."""

import hashlib
import json
from collections.abc import AsyncGenerator, Iterator
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

import pytest

from agent.calls.image_operations import ImageOperations
from agent.calls.node_parts import NodeParts
from agent.calls.received_call import ReceivedCall
from agent.images.images import PresentImage, StoreContents
from agent.local_server import LocalServer
from covey.client.host import Host
from covey.model.objects import ClusterImage, ImageBlob
from covey.v1.cluster_images_pb2 import ListClusterImagesRequest, ListClusterImagesResponse
from covey.v1.node_calls_pb2 import NodeCallResponse
from covey.wire.method import BoundMethod, Caller
from covey.wire.server import serve_unix
from covey.wire.services import ClusterImagesService
from manager.api.node_calls import NodeCallServer
from manager.images.runner.image_server import ImageServer
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.docker_api.gateway_process import gateway
from tests.support.docker_api.unix_http import TIMEOUT_S, ask
from tests.support.runs.leftovers import prefix


def digits(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def pulled(config: str, *names: str) -> PresentImage:
    full = tuple(f"r.example/{each}" for each in names)
    return PresentImage(digits(config), full, f"sha256:{digits(f'pulled {config}')}")


def kept(manifest: str, config: str, *names: str, pushed: tuple[str, ...] = ()) -> ClusterImage:
    full, blob = tuple(f"r.example/{each}" for each in names), ImageBlob(f"sha256:{digits(config)}", 1)
    return ClusterImage(f"sha256:{digits(manifest)}", names=full, config=blob, repo_digests=pushed)


PUSHED = f"r.example/pushed@sha256:{digits('pushed')}"
OTHERS = [f"other{number}" for number in range(20)]
OF_NODE = (
    pulled("a", "only:1"),
    pulled("b", "both:node", "taken:1"),
    pulled("c"),
    *(pulled(each, f"{each}:1") for each in OTHERS),
)
OF_CLUSTER = (
    kept("b plain", "b", "both:plain", pushed=(PUSHED,)),
    kept("b packed", "b", "both:packed"),
    kept("c plain", "c", "taken:1"),
    *(kept(f"{each} plain", each, f"{each}:2") for each in OTHERS),
)


class Node(FakeCluster):
    """A manager and an agent that count the images which they send. If `is_old`, they ignore what only saves work."""

    def __init__(self, root: Path) -> None:
        super().__init__(root, self._image_bindings())
        self.sockets = Host(root / "covey.sock")
        self.is_old, self.sent = False, 0
        contents = AsyncMock(return_value=StoreContents(OF_NODE))
        parts = SimpleNamespace(
            tasks=SimpleNamespace(records={}, assignments=SimpleNamespace(revisions={})),
            images=SimpleNamespace(list=contents, configuration=AsyncMock(return_value=b"{}")),
            collector=SimpleNamespace(look=contents, last_used_ns={}),
        )
        self._images = ImageOperations(cast(NodeParts, parts))

    def start_agent(self) -> None:
        agent = LocalServer()
        agent.calls.operations = {"list_images": self._of_node}
        self._agent = self.start(serve_unix(self.sockets.agent_socket, agent.bindings())).result(TIMEOUT_S)

    def stop_agent(self) -> None:
        self.start(self._agent.stop()).result(TIMEOUT_S)

    def _image_bindings(self) -> Iterator[BoundMethod]:
        for each in ImageServer(self._store, cast(NodeCallServer, None), "", Random(1)).bindings():
            if each.method is ClusterImagesService.list_cluster_images:
                self._list = each.handler
                yield BoundMethod(each.method, self._of_cluster)
            else:
                yield each

    async def _of_cluster(
        self, request: ListClusterImagesRequest, caller: Caller
    ) -> AsyncGenerator[ListClusterImagesResponse, None]:
        async for each in self._list(ListClusterImagesRequest() if self.is_old else request, caller):
            self.sent += len(each.images) or 1
            yield each

    async def _of_node(self, call: ReceivedCall) -> AsyncGenerator[NodeCallResponse, None]:
        if self.is_old:
            call.request.list_images.Clear()
        async for each in self._images.list_images(call):
            self.sent += len(each.images.images)
            yield each


@pytest.fixture(scope="module")
def served() -> Iterator[tuple[Node, Path]]:
    with TemporaryDirectory(prefix=f"{prefix()}-read-") as folder:
        node = Node(Path(folder))
        with node:
            for image in OF_CLUSTER:
                node.change(lambda draft, image=image: draft.put(image))
            node.start_agent()
            try:
                with gateway(node) as (api, _):
                    yield node, api
            finally:
                node.stop_agent()


def answer(served: tuple[Node, Path], url: str, *, is_old: bool = False) -> tuple[int, Any]:
    node, api = served
    node.is_old, node.sent = is_old, 0
    response, body = ask(api, url)
    return response.status, json.loads(body)


BOTH = {"r.example/both:node", "r.example/both:plain", "r.example/both:packed"}


@pytest.mark.parametrize(
    ("wanted", "tags"),
    [
        ("r.example/only:1", {"r.example/only:1"}),
        (f"r.example/only@sha256:{digits('pulled a')}", {"r.example/only:1"}),
        ("r.example/taken:1", {"r.example/taken:1"}),
        *((each, BOTH) for each in sorted(BOTH)),
        (digits("c")[:12], {"r.example/taken:1"}),
        (f"sha256:{digits('a')}", {"r.example/only:1"}),
        (f"sha256:{digits('b packed')}", BOTH),
        (f"r.example/both@sha256:{digits('b plain')}", BOTH),
        (PUSHED, BOTH),
        ("r.example/absent:1", set()),
    ],
)
def test_an_image_is_inspected_without_the_others(
    served: tuple[Node, Path], wanted: str, tags: set[str]
) -> None:
    status, found = answer(served, f"/images/{wanted}/json")
    assert served[0].sent < len(OTHERS)
    assert (status, set(found.get("RepoTags", ()))) == (200 if tags else 404, tags)
    assert answer(served, f"/images/{wanted}/json", is_old=True) == (status, found)


def test_a_brief_list_of_images_shows_the_same(served: tuple[Node, Path]) -> None:
    status, found = answer(served, "/images/json?shared-size=1")
    assert (status, len(found)) == (200, len(OF_NODE))
    assert answer(served, "/images/json?shared-size=1", is_old=True) == (status, found)


def test_reads_make_no_new_connections_until_the_agent_restarts(served: tuple[Node, Path]) -> None:
    node, api = served
    before = answer(served, "/images/json")
    paths = node.sockets.sockets.values()
    for path in paths:
        path.rename(path.with_suffix(".away"))
    try:
        assert answer(served, "/images/json") == before
        assert ask(api, "/_ping")[0].headers["Swarm"] == "active/manager"
    finally:
        for path in paths:
            path.with_suffix(".away").rename(path)
    node.stop_agent()
    node.start_agent()
    assert answer(served, "/images/json") == before

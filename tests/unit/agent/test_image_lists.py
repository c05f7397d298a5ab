"""A list of images looks at each task once, and reads only the images that it is asked for."""

import asyncio
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

import pytest

from agent.calls import image_operations
from agent.calls.received_call import ReceivedCall
from agent.images.images import PresentImage, StoreContents
from agent.tasks.events import AssignmentsReceived
from covey.model.cluster_images import as_tags
from covey.model.images.reference import parse
from covey.v1.images_pb2 import ImageList, ListImages
from covey.v1.node_calls_pb2 import NodeCallRequest
from tests.support.agents.task_host import TaskHost, full, revision, task

TASKS = ["t1", "t2", "t3"]
NAMES = {"a": revision().spec.task.container.image, "b": "other:1", "c": "other:2"}


@pytest.mark.parametrize(
    ("asked", "users", "ids", "looks"),
    [
        (ListImages(), {"a": TASKS, "b": [], "c": []}, [], len(TASKS)),
        (ListImages(tags=["other:1", "absent:1"]), {"b": []}, [], 0),
        (ListImages(keys=["c"]), {"c": []}, [], 0),
        (ListImages(brief=True), {"a": [], "b": [], "c": []}, [], 0),
        (ListImages(ids_only=True), {}, list(NAMES), 0),
    ],
)
def test_a_list_costs_what_it_returns(
    asked: ListImages, users: dict[str, list[str]], ids: list[str], looks: int
) -> None:
    host = TaskHost()
    host.step(AssignmentsReceived(full(*map(task, TASKS), revisions=(revision(),))))
    present = tuple(PresentImage(id, (parse(name).pull_name,)) for id, name in NAMES.items())
    contents, configuration = AsyncMock(return_value=StoreContents(present)), AsyncMock(return_value=b"{}")
    node = SimpleNamespace(
        tasks=host.tasks,
        images=SimpleNamespace(list=contents, configuration=configuration),
        collector=SimpleNamespace(look=contents, last_used_ns={}),
    )

    async def listed() -> ImageList:
        call = ReceivedCall(NodeCallRequest(list_images=asked), None)
        (answer,) = [each async for each in image_operations.ImageOperations(node).list_images(call)]
        return answer.images

    with patch.object(image_operations, "images_of", wraps=image_operations.images_of) as look:
        found = asyncio.run(listed())
    assert ({each.id: list(each.task_ids) for each in found.images}, found.ids) == (users, ids)
    assert (look.call_count, configuration.call_count) == (looks, len(users))


@pytest.mark.parametrize("other", ["cafe", "sha256:12", f"web@sha256:{'0' * 64}", "NO NAME"])
def test_what_may_be_no_tag_is_looked_up_among_all_images(other: str) -> None:
    assert as_tags("docker.io/library/web") == ("web:latest",)
    assert as_tags("web", other) == ()

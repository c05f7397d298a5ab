"""`docker rm` returns when the container is gone, and not already when the agent has forgotten its task."""

import asyncio
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from covey.v1.containers_pb2 import ContainerDetails
from gateway.docker_api.local import one_offs


def test_a_removal_waits_for_a_container_whose_task_is_forgotten(monkeypatch: pytest.MonkeyPatch) -> None:
    known = ContainerDetails(id="t", task={"service_id": "s"}, revision={"spec": {"one_off": {}}})
    forgotten, other = ContainerDetails(id="t"), ContainerDetails(id="other")
    lists = iter([[known, other], [forgotten, other], [forgotten, other], [other]])
    monkeypatch.setattr(one_offs, "list_containers", AsyncMock(side_effect=lists))
    monkeypatch.setattr(one_offs, "OneOffs", lambda _: AsyncMock())
    asyncio.run(one_offs.remove(SimpleNamespace(host=None, manager=nullcontext), "s", "web", force=True))
    assert not list(lists)

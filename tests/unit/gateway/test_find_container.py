"""Which container a name means."""

import asyncio
from unittest.mock import AsyncMock

import pytest

from covey.v1.containers_pb2 import ContainerDetails
from gateway.docker_api.local import local_request


def test_a_name_that_is_used_again_means_the_new_container(monkeypatch: pytest.MonkeyPatch) -> None:
    revision = {"spec": {"name": "web", "one_off": {}}}
    new = ContainerDetails(id="t2", task={"service_id": "s2"}, revision=revision, created_ns=2)
    stopping = ContainerDetails(id="t1", task={"service_id": "s1"}, revision=revision, created_ns=1)
    monkeypatch.setattr(
        local_request.LocalRequest, "list_containers", AsyncMock(return_value=[new, stopping])
    )
    request = local_request.LocalRequest(None, None, None, None, wanted=("web",))
    assert asyncio.run(request.find_container()) == new

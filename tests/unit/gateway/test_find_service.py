"""Proxies ask for each service by its id, so that must not look at the others."""

from unittest.mock import patch

from covey.client.views import ClusterStatus
from covey.model.objects import Service
from gateway.docker_api.docker_request import DockerRequest, HostFacts
from gateway.read_model import StateTables


def test_an_id_is_looked_up_directly() -> None:
    tables = StateTables(service={id: Service(id) for id in "abc"})
    with patch.object(DockerRequest, "is_container", return_value=False) as look:
        assert DockerRequest(tables, ClusterStatus(), HostFacts()).find_service("b").id == "b"
    assert look.call_count == 1

"""A bug in one request to the gateway fails only that request."""

import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import IncompleteRead
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.fake_cluster import FakeCluster
from tests.support.docker_api.gateway_process import gateway
from tests.support.docker_api.unix_http import UnixConnection, ask
from tests.support.faults import injected_bug
from tests.support.runs.leftovers import prefix

FUNCTIONS = (
    "gateway.docker_api.membership:join_tokens",
    "gateway.docker_api.streams:events_of",
    "gateway.docker_api.connection:DockerConnection.data_received",
)


@pytest.fixture(scope="module")
def api() -> Iterator[Path]:
    with (
        TemporaryDirectory(prefix=f"{prefix()}-api-") as folder,
        FakeCluster(Path(folder)) as cluster,
        gateway(cluster, injected_bug.launcher(Path(folder), *FUNCTIONS)) as (path, _),
    ):
        yield path


@contextmanager
def failing_once(api: Path, function: str) -> Iterator[None]:
    """Make a function fail during the block. Then one more error must be counted, and the gateway must answer."""
    metrics, switch = api.parent / "metrics" / "gateway.sock", api.parent / function
    before = injected_bug.counted(metrics)
    switch.touch()
    try:
        yield
    finally:
        switch.unlink()
    assert ask(api, "/services")[0].status == 200
    assert injected_bug.counted(metrics) == before + 1


def test_a_request_is_answered_with_status_500(api: Path) -> None:
    with failing_once(api, "join_tokens"):
        response, body = ask(api, "/swarm")
    assert (response.status, json.loads(body)) == (500, {"message": "internal error; see the log of coveyd"})


def test_a_stream_that_has_begun_is_cut_off(api: Path) -> None:
    with closing(UnixConnection(api)) as connection:
        connection.request("GET", "/events")
        events = connection.getresponse()
        assert events.status == 200
        with failing_once(api, "events_of"):
            assert (
                ask(api, "/networks/create", "POST", given={"Name": "n", "Driver": "overlay"})[0].status
                == 201
            )
            with pytest.raises(IncompleteRead):
                events.read()


def test_a_connection_whose_protocol_fails_is_closed(api: Path) -> None:
    with failing_once(api, "data_received"), pytest.raises(ConnectionError):
        ask(api, "/services")

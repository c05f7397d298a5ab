"""Versions, errors, refusals, events and log lines of Docker's API."""

import pytest

from covey.client.views import LogLine, ObjectChange, StateChange, StoredObject
from covey.errors import (
    AlreadyExists,
    Bug,
    Conflict,
    CoveyError,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    NotLeader,
    PermissionDenied,
    Unavailable,
)
from covey.model.objects import Meta, Network, Revision, Service, Task, UpdateStatus
from covey.model.specs import ContainerSpec, NetworkSpec, ServiceMode, ServiceSpec, TaskSpec
from covey.model.states import UpdateState
from gateway.docker_api.errors import NotServed, http_status, message
from gateway.docker_api.events import DockerActor, DockerEvent, events_of, time_ns, time_range
from gateway.docker_api.log_frames import LogFormat, encode_line, log_format, log_options
from gateway.docker_api.read_only import check_read_only
from gateway.docker_api.refusals import check_served
from gateway.docker_api.versions import split_version


def test_versions() -> None:
    assert split_version("/v1.24/services/web") == ((1, 24), "/services/web")
    assert split_version("/v1.50/info") == ((1, 50), "/info")
    assert split_version("/_ping") == ((1, 50), "/_ping")
    assert split_version("/version") == ((1, 50), "/version")
    with pytest.raises(InvalidArgument, match=r"1\.51 is too new\. Maximum supported API version is 1\.50"):
        split_version("/v1.51/services")
    with pytest.raises(InvalidArgument, match=r"1\.9 is too old\. Minimum supported API version is 1\.24"):
        split_version("/v1.9/services")


@pytest.mark.parametrize(
    ("kind", "status"),
    [
        (InvalidArgument, 400),
        (FailedPrecondition, 400),
        (PermissionDenied, 403),
        (NotFound, 404),
        (AlreadyExists, 409),
        (Conflict, 500),
        (Bug, 500),
        (NotServed, 501),
        (Unavailable, 503),
        (NotLeader, 503),
    ],
)
def test_status_codes(kind: type[CoveyError], status: int) -> None:
    assert http_status(kind("x")) == status


def test_an_outdated_update_is_refused_in_words_that_programs_know() -> None:
    assert message(Conflict("web changed")).endswith("update out of sequence")
    assert message(NotFound("no web")) == "no web"


def test_what_no_node_serves_is_refused_with_a_command() -> None:
    with pytest.raises(NotServed, match="`covey volume backup`"):
        check_served("POST", "/containers/db/checkpoints")
    with pytest.raises(NotServed, match="`docker buildx use default`"):
        check_served("GET", "/containers/buildx_buildkit_default/json")
    check_served("POST", "/build")
    check_served("POST", "/build/prune")
    check_served("GET", "/plugins")


def changed(before: StoredObject | None, after: StoredObject | None) -> StateChange:
    return StateChange(at_ns=5_000_000_007, changes=(ObjectChange(before, after),))


def test_events() -> None:
    web = StoredObject(service=Service("s1", Meta(1), "web", "r1"))
    net = StoredObject(network=Network("n1", spec=NetworkSpec("shop")))
    made = DockerEvent("service", "create", DockerActor("s1", {"name": "web"}), "swarm", 5, 5_000_000_007)
    assert list(events_of(changed(None, web), {})) == [made]
    assert [event.Action for event in events_of(changed(net, None), {})] == ["remove"]
    assert not list(events_of(changed(None, StoredObject(task=Task("t1"))), {}))
    assert not list(events_of(changed(None, StoredObject()), {})), "of a kind that is not known yet"
    for filters, wanted in (
        ({"type": ["service"]}, True),
        ({"type": ["node", "service"], "event": ["create"]}, True),
        ({"service": ["web"]}, True),
        ({"service": ["s1"], "scope": ["swarm"]}, True),
        ({"service": ["db"]}, False),
        ({"node": ["web"]}, False),
        ({"scope": ["local"]}, False),
    ):
        assert bool(list(events_of(changed(None, web), filters))) is wanted, filters


def test_an_update_is_an_event_if_people_care() -> None:
    before = StoredObject(service=Service("s1", Meta(1), "web", "r1"))
    assert not list(events_of(changed(before, StoredObject(service=Service("s1", Meta(2), "web", "r1"))), {}))
    updated = Service("s1", Meta(2), "web", "r2", update_status=UpdateStatus(UpdateState.UPDATING))
    (event,) = events_of(changed(before, StoredObject(service=updated)), {})
    assert event.Action == "update"
    assert event.Actor.Attributes == {"name": "web", "updatestate.new": "updating"}
    known = {
        "r1": Revision("r1", spec=ServiceSpec(task=TaskSpec(ContainerSpec("web:1")))),
        "r2": Revision(
            "r2", spec=ServiceSpec(mode=ServiceMode(replicas=3), task=TaskSpec(ContainerSpec("web:2")))
        ),
    }
    (event,) = events_of(changed(before, StoredObject(service=updated)), {}, known)
    assert event.Actor.Attributes == {
        "name": "web",
        "updatestate.new": "updating",
        "image.old": "web:1",
        "image.new": "web:2",
        "replicas.old": "1",
        "replicas.new": "3",
    }


def test_what_begins_to_be_removed_is_an_event_and_its_end_is_none() -> None:
    stands = StoredObject(service=Service("s1", Meta(1), "web", "r1"))
    leaves = StoredObject(service=Service("s1", Meta(2), "web", "r1", pending_delete=True))
    assert [event.Action for event in events_of(changed(stands, leaves), {})] == ["remove"]
    assert not list(events_of(changed(leaves, None), {}))


def test_times() -> None:
    assert time_range({"since": "0", "until": "1"}) == time_range({"until": "1"}) == (1, 10**9)
    assert time_range({"since": "-62135596800.000000000"}) == time_range({}) == (0, 0)
    assert time_ns("") == 0
    assert time_ns("1795217021") == 1_795_217_021_000_000_000
    assert time_ns("1795217021.000000005") == 1_795_217_021_000_000_005
    assert time_ns("1.5") == 1_500_000_000
    assert time_ns("-62135596800.000000000") == 0, "Go's time without a value"
    with pytest.raises(InvalidArgument, match="invalid time '10m'"):
        time_ns("10m")


def test_log_lines() -> None:
    line = LogLine("t1", "n1", 1_000_000_005, stderr=True, data=b"hello")
    assert encode_line(line, LogFormat("s1", frames=True)) == b"\x02\0\0\0\0\0\0\x06hello\n"
    whole = encode_line(line, LogFormat("s1", frames=False, timestamps=True, details=True)).decode()
    where = "com.docker.swarm.node.id=n1,com.docker.swarm.service.id=s1,com.docker.swarm.task.id=t1"
    assert whole == f"1970-01-01T00:00:01.000000005Z {where} hello\n"
    begun = LogLine("t1", "n1", 0, stderr=False, data=b"a", partial=True)
    assert encode_line(begun, LogFormat("s1", frames=False)) == b"a"


def test_every_value_sets_an_option_that_is_no_word_for_no() -> None:
    for yes in ("1", "yes", "TRUE", "on"):
        for no in ("", "0", "No", "false", "none"):
            assert log_options({"stdout": yes, "stderr": no}).no_stderr


def test_options_of_logs() -> None:
    query = {"stdout": "1", "tail": "5", "since": "2", "follow": "1", "details": "1"}
    options = log_options(query)
    assert (options.tail, options.since_ns, options.follow) == (5, 2_000_000_000, True)
    assert (options.no_stdout, options.no_stderr) == (False, True)
    assert log_options({"stdout": "1", "tail": "all"}).tail == -1
    assert log_format(query, "s1", tty=False) == LogFormat("s1", True, False, True)
    assert not log_format(query, "s1", tty=True).frames
    with pytest.raises(InvalidArgument, match="at least one stream"):
        log_options({})


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("POST", "/services/create"),
        ("DELETE", "/services/web"),
        ("PUT", "/x"),
        ("GET", "/swarm"),
        ("GET", "/containers/a/top"),
        ("GET", "/exec/a/json"),
        ("GET", "/what/is/added/later"),
        ("GET", "/distribution/registry.example.com/web/json"),
    ],
)
def test_the_read_only_socket_refuses_changes_and_what_allows_them(method: str, path: str) -> None:
    with pytest.raises(PermissionDenied, match="this socket is read-only"):
        check_read_only(method, path)


def test_the_read_only_socket_answers_what_reads() -> None:
    for path in (
        "/services",
        "/tasks",
        "/networks/a",
        "/secrets",
        "/configs/a",
        "/containers/a/logs",
        "/events",
    ):
        check_read_only("GET", path)
    check_read_only("HEAD", "/_ping")

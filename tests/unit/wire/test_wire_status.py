import logging

import pytest
from grpc import StatusCode

from covey import errors
from covey.io.call_errors import INTERNAL_ERROR
from covey.wire.status import from_status, to_status

REFUSALS = [
    kind
    for kind in vars(errors).values()
    if isinstance(kind, type) and issubclass(kind, errors.Refused) and kind is not errors.Refused
]


@pytest.mark.parametrize("kind", REFUSALS)
def test_an_error_is_the_same_on_both_sides(kind: type[errors.CoveyError]) -> None:
    code, message = to_status(kind("name 'Web' is taken; choose another"))
    received = from_status(code, message, "10.0.0.1:2377", raised="1")
    assert type(received) is kind
    assert str(received) == "name 'Web' is taken; choose another"


def test_every_error_has_its_own_status() -> None:
    assert len({to_status(kind("x"))[0] for kind in REFUSALS}) == len(REFUSALS)


@pytest.mark.parametrize(
    "error", [ZeroDivisionError("secret"), errors.Bug("secret"), errors.Corrupt("secret")]
)
def test_internal_errors_are_logged_and_not_sent(error: Exception, caplog: pytest.LogCaptureFixture) -> None:
    with caplog.at_level(logging.ERROR):
        assert to_status(error) == (StatusCode.INTERNAL, INTERNAL_ERROR)
    assert "secret" in caplog.text


def test_a_violated_rule_is_an_invalid_argument_for_the_peer() -> None:
    assert to_status(errors.PeerFault("two registers"))[0] is StatusCode.INVALID_ARGUMENT


def test_the_error_without_a_response_names_the_address() -> None:
    for code in (StatusCode.UNAVAILABLE, StatusCode.DEADLINE_EXCEEDED, StatusCode.CANCELLED):
        error = from_status(code, "", "10.0.0.1:2377", raised="")
        assert isinstance(error, errors.Unavailable)
        assert "10.0.0.1:2377" in str(error)


def test_a_very_long_message_is_cut() -> None:
    assert len(to_status(errors.NotFound("x" * 1_000_000))[1]) < 10_000


@pytest.mark.parametrize(
    ("details", "says"),
    [
        (
            "failed to connect to all addresses; last error: UNKNOWN: ipv4:10.0.0.1:2377: "
            "Failed to connect to remote host: Connection refused",
            "cannot connect to 10.0.0.1:2377: Connection refused",
        ),
        ("Socket closed", "lost the connection to 10.0.0.1:2377: the other side closed it"),
        ("", "lost the connection to 10.0.0.1:2377"),
    ],
)
def test_long_messages_of_grpc_are_shortened(details: str, says: str) -> None:
    assert str(from_status(StatusCode.UNAVAILABLE, details, "10.0.0.1:2377", raised="")) == says


def test_an_error_raised_by_a_handler_does_not_name_its_address() -> None:
    code, message = to_status(errors.Unavailable("registry.example does not answer"))
    assert str(from_status(code, message, "covey.sock", raised="1")) == "registry.example does not answer"


def test_errors_of_grpc_are_distinguished_from_those_of_handlers() -> None:
    error = from_status(StatusCode.RESOURCE_EXHAUSTED, "message larger than max", "a:1", raised="")
    assert isinstance(error, errors.Bug)
    assert "message larger than max" in str(error)

"""Converts our errors to gRPC statuses and back, so that a message reads the same on both sides."""

import logging
from collections.abc import Callable

import grpc.aio
from grpc import StatusCode

from covey import limits
from covey.errors import (
    AlreadyExists,
    Bug,
    Conflict,
    CoveyError,
    FailedPrecondition,
    Interrupted,
    InvalidArgument,
    NotFound,
    NotLeader,
    PeerFault,
    PermissionDenied,
    ResourceExhausted,
    Unauthenticated,
    Unavailable,
    Unreachable,
    Unsupported,
)
from covey.io import call_errors


class RateLimited(ResourceExhausted):
    """Too many requests have come in a short time. The same one may be granted a little later."""


# Sent with a status that a handler raised, because grpc sends some of its own. Errors that callers tell from
# others of the same status code have a value of their own. To an older caller, that is like any other value.
RAISED_KEY = "covey-raised"
_RAISED = "1"
_RAISED_KINDS: dict[str, type[CoveyError]] = {"not-leader": NotLeader, "rate-limited": RateLimited}
FIELD_KEY = "covey-field"  # of an `InvalidArgument`
# grpc's words if it could not connect. After any other error, the request may have been carried out.
_NOT_SENT = "failed to connect to all addresses"
_NO_HANDSHAKE = "timed out before receiving SETTINGS frame"
# BoringSSL's words for what is wrong with the server's certificate, and ours.
_TLS_REASONS = {
    "certificate has expired": "its certificate has expired by the clock of this host; check the clocks of both hosts",
    "certificate is not yet valid": "its certificate is not valid yet; check the clocks of both hosts",
    "CERTIFICATE_VERIFY_FAILED": (
        "its certificate has a root that this host does not trust; is it another cluster? If the root was "
        "rotated, users need a new client certificate, and nodes the command that `covey join-token` prints"
    ),
}
_CLOSED = "Socket closed"
_CLOSED_AT_ONCE = (
    "it closed the connection: it is stopping, or refuses this host's certificate; if this "
    "persists, check the clocks of both hosts"
)

_CODES: dict[type[CoveyError], StatusCode] = {
    InvalidArgument: StatusCode.INVALID_ARGUMENT,
    NotFound: StatusCode.NOT_FOUND,
    AlreadyExists: StatusCode.ALREADY_EXISTS,
    Conflict: StatusCode.ABORTED,
    FailedPrecondition: StatusCode.FAILED_PRECONDITION,
    PermissionDenied: StatusCode.PERMISSION_DENIED,
    Unauthenticated: StatusCode.UNAUTHENTICATED,
    ResourceExhausted: StatusCode.RESOURCE_EXHAUSTED,
    Unavailable: StatusCode.UNAVAILABLE,
}
_ERRORS = {code: kind for kind, code in _CODES.items()}


def _is_not_about_a_lost_status(record: logging.LogRecord) -> bool:
    """A caller may go at any time. If it does so just as its status is sent, grpc would log that as a bug."""
    error = record.exc_info[1] if record.exc_info else None
    return not (isinstance(error, grpc.aio.InternalError) and "SendStatusFromServerOperation" in str(error))


logging.getLogger("grpc._cython.cygrpc").addFilter(_is_not_about_a_lost_status)


def to_status(error: BaseException, what: str = "a call") -> tuple[StatusCode, str]:
    """Convert an error to a gRPC status. An unexpected one is logged and counted here; `what` names the call."""
    if isinstance(error, PeerFault):  # for the peer, this is an invalid argument
        error = InvalidArgument(str(error))
    for kind in type(error).__mro__:
        if kind in _CODES:
            return _CODES[kind], str(error)[: limits.status_message_chars_max]
    call_errors.report(what, error)
    return StatusCode.INTERNAL, call_errors.INTERNAL_ERROR


def error_metadata(error: BaseException) -> tuple[tuple[str, str], ...]:
    """Return metadata that shows that a handler raised this error, not grpc, and which field it is about."""
    field = ((FIELD_KEY, error.field),) if isinstance(error, InvalidArgument) and error.field else ()
    raised = next((name for name, kind in _RAISED_KINDS.items() if isinstance(error, kind)), _RAISED)
    return ((RAISED_KEY, raised), *field)


def from_status(
    code: StatusCode,
    details: str,
    address: str,
    *,
    raised: str,
    field: str = "",
    own_problem: Callable[[], str] = str,
) -> CoveyError:
    """Convert a gRPC status to the error that the server at `address` raised.

    `raised` is the value of `RAISED_KEY`. It is empty if the error comes from grpc, not from a handler.
    `own_problem` returns why the caller's certificate is not valid, which then is the reason for a failed connection.
    """
    if code is StatusCode.INVALID_ARGUMENT and raised:
        return InvalidArgument(details, field=field)
    if code in _ERRORS and raised:
        return _RAISED_KINDS.get(raised, _ERRORS[code])(details)
    if code is StatusCode.UNAVAILABLE:
        reason = own_problem() or _reason(details, address)
        if _NOT_SENT in details:
            return Unreachable(f"cannot connect to {address}: {reason}")
        return Interrupted(f"lost the connection to {address}{f': {reason}' if reason else ''}")
    if code is StatusCode.DEADLINE_EXCEEDED:
        return Interrupted(f"{address} did not answer in time")
    if code is StatusCode.CANCELLED:
        return Interrupted(f"{address} closed the connection")
    if code is StatusCode.UNIMPLEMENTED:
        return Unsupported(
            f"{address} does not support this request ({details}); if an older release of Covey runs there, upgrade it"
        )
    return Bug(f"{address} answered {code.name}: {details}; its log has the details")


def _reason(details: str, address: str) -> str:
    """Extract the reason from grpc's long message: `... last error: UNKNOWN: ipv4:ADDRESS: reason`."""
    if _NO_HANDSHAKE in details:
        return "it accepts connections, but does not respond"
    for theirs, ours in _TLS_REASONS.items():
        if theirs in details:
            return ours
    if details.endswith(_CLOSED):
        return _CLOSED_AT_ONCE if _NOT_SENT in details else "the other side closed it"
    reason = details.rpartition("last error: ")[2].rpartition(f"{address}: ")[2].rpartition(" error: ")[2]
    return reason.removeprefix("Failed to connect to remote host: ")

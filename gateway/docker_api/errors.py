"""How Docker's API says that something went wrong. Pure."""

from covey.errors import (
    AlreadyExists,
    Conflict,
    CoveyError,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
)


class NotServed(CoveyError):
    """A request of Docker's API that Covey does not serve. The message names what does it instead."""


class WrongState(CoveyError):
    """A request that the state of an object does not allow, such as a signal to a container that has ended."""


class Outdated(CoveyError):
    """An update of an object that somebody else has changed since the client read it."""


_STATUS: dict[type[CoveyError], int] = {
    InvalidArgument: 400,
    FailedPrecondition: 400,
    Unauthenticated: 401,
    PermissionDenied: 403,
    NotFound: 404,
    AlreadyExists: 409,
    WrongState: 409,
    NotServed: 501,
    Unavailable: 503,
}


def http_status(error: CoveyError) -> int:
    """Return the status code with which Docker's API reports such an error."""
    return next((status for kind, status in _STATUS.items() if isinstance(error, kind)), 500)


def message(error: CoveyError) -> str:
    """Return what Docker's API says about such an error.

    Programs that read an object again after somebody else has changed it recognize that case by Docker's message.
    """
    if isinstance(error, Conflict | Outdated):
        return "rpc error: code = Unknown desc = update out of sequence"
    return str(error)

"""The errors that Covey raises on purpose, grouped by whose fault they are.

* `Refused`: a request cannot be granted. The message has the value that was wrong, and what to do.
* `PeerFault`: another program violated the protocol.
* `Bug`: Covey itself is wrong. So is everything else that is not caught.
"""


class CoveyError(Exception):
    """The base class. It is never raised itself."""


class Refused(CoveyError):
    """A request that cannot be granted. The message names the value and the remedy."""


class InvalidArgument(Refused):
    """A value is malformed or contradicts another one. Repeating the request does not help.

    `field` is the option that has the value, named as its flag: `shm-size`. It is empty if that is not known.
    """

    def __init__(self, *args: object, field: str = "") -> None:
        super().__init__(*args)
        self.field = field


class NotFound(Refused):
    """The object named does not exist."""


class AlreadyExists(Refused):
    """The name is taken."""


class Conflict(Refused):
    """The object has changed since it was read. Read it again, then repeat the request."""


class FailedPrecondition(Refused):
    """The request is valid, but not in the current state (such as removing a network in use)."""


class PermissionDenied(Refused):
    """The caller is known, but may not do this."""


class Unauthenticated(Refused):
    """The certificate or token of the caller is wrong, expired or from another cluster."""


class ResourceExhausted(Refused):
    """A pool or a limit is exhausted (addresses, ports, queues)."""


class Unavailable(CoveyError):
    """Somebody does not answer at the moment. Trying again may help."""


class LogFailed(Unavailable):
    """The log can no longer guarantee durability and has stopped. It must be opened again."""


class NotLeader(Unavailable):
    """This manager is not the leader, so nothing was written."""


class Unreachable(Unavailable):
    """No connection could be made, so the request was not sent."""


class Interrupted(Unavailable):
    """The request was sent, but there was no response. It may or may not have been carried out."""


class Unsupported(Unavailable):
    """The other side does not know the request: it runs an older release."""


class PeerFault(CoveyError):
    """A peer violated the protocol."""


class Corrupt(CoveyError):
    """A file of ours is damaged. The message has the file and what to do."""


class Bug(CoveyError):
    """Covey violated one of its own rules."""

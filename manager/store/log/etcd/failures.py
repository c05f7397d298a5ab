"""What a failed request to etcd means: whether it may have been carried out, and what to do. Pure.

etcd gives many different errors the same code, so its clients tell them apart by their fixed texts.
"""

from covey.errors import (
    CoveyError,
    FailedPrecondition,
    Interrupted,
    InvalidArgument,
    ResourceExhausted,
    Unavailable,
)
from covey.identity.certificates import validity_of
from covey.identity.validity import date_text
from covey.model.cluster.store_access import Credential, StoreAccess

_NEEDS_LOGIN = (
    "invalid auth token",
    "revision of auth store is old",
    "auth: revision in header is old",
    "user name is empty",
)
_LOGINS_ARE_OFF = "authentication is not enabled"
# What a server answers that does not speak TLS 1.3. Covey accepts nothing older (see `covey.wire`).
_OLD_TLS = ("ALERT_HANDSHAKE_FAILURE", "ALERT_PROTOCOL_VERSION")
# In TLS 1.3 a server refuses the client's certificate after the handshake. gRPC takes that alert for damaged data.
_CLIENT_REFUSED = "TSI_DATA_CORRUPTED"


class Compacted(Unavailable):
    """etcd has compacted the history that was asked for. The present state can be read."""


class TooLarge(ResourceExhausted):
    """The request is larger than etcd allows."""


class NoSpace(ResourceExhausted):
    """etcd's quota is full. The write that filled it gets this answer, too, although it was carried out."""


def needs_login(details: str) -> bool:
    """Whether a new login helps: the token has expired, or etcd's users, roles or settings have changed since."""
    return any(each in details for each in _NEEDS_LOGIN)


def logins_are_off(details: str) -> bool:
    """Whether a login failed only because etcd wants none."""
    return _LOGINS_ARE_OFF in details


def error_of(endpoint: str, code: str, details: str, access: StoreAccess, now_ns: int) -> CoveyError:
    """Make an error with a remedy from the name of gRPC's status code and its text.

    `Interrupted` means that another member may do better, and that the request may have been carried out.
    """
    said = f"etcd at {endpoint} says: {details}"
    if "database space exceeded" in details:
        return NoSpace(
            f"{said}; compact and defragment it, and disarm its alarm, or raise its --quota-backend-bytes"
        )
    if "too large" in details or "larger than max" in details:
        return TooLarge(f"{said}; raise its --max-request-bytes to 1.5 MiB or more")
    if "too many operations" in details:
        return TooLarge(f"{said}; raise its --max-txn-ops to 128 or more")
    if "required revision has been compacted" in details:
        return Compacted(said)
    if "not supported for learner" in details:
        return Interrupted(f"{said}; promote that member, or leave it out of --store")
    if code == "PERMISSION_DENIED" or "permission denied" in details or "user name is empty" in details:
        return FailedPrecondition(f"{said}; give Covey's user read and write access to its prefix")
    if code in ("UNAUTHENTICATED", "FAILED_PRECONDITION"):
        return FailedPrecondition(said)
    if code == "INVALID_ARGUMENT":
        return InvalidArgument(said)
    if code in ("NOT_FOUND", "OUT_OF_RANGE"):
        return Unavailable(said)
    if code in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED"):
        return Interrupted(f"etcd at {endpoint} {_why_no_answer(details, access, now_ns)}")
    return Interrupted(said)  # such as "context deadline exceeded", for a write that may still be committed


def _why_no_answer(details: str, access: StoreAccess, now_ns: int) -> str:
    if any(alert in details for alert in _OLD_TLS):
        return "does not speak TLS 1.3, which Covey needs; update etcd to 3.5.8 or newer (or 3.4.19)"
    if _CLIENT_REFUSED in details:
        return _why_client_refused(access.certificate, now_ns)
    if "Failed to create security handshaker" in details:
        paths = ", ".join(
            each.path for each in (access.ca, access.certificate, access.key) if each is not None
        )
        return f"cannot be used with {paths}: one of them is not in PEM, or the key is not that of the certificate"
    if "SSL_ERROR_SSL" in details and access.ca is not None:
        return f"presents no certificate that --store-ca {access.ca.path} has signed and that is valid now ({details})"
    return f"does not answer ({details}); check that it is running and has a majority"


def _why_client_refused(certificate: Credential | None, now_ns: int) -> str:
    if certificate is None:
        return "requires a client certificate; give one with --store-cert and --store-key"
    refuses = f"refuses the client certificate {certificate.path}"
    try:
        not_before_ns, not_after_ns = validity_of(certificate.read())
    except ValueError:
        return f"{refuses}, which cannot be read as one"
    if now_ns >= not_after_ns:
        return f"{refuses}, which expired on {date_text(not_after_ns)}; renew it in that place"
    if now_ns < not_before_ns:
        return f"{refuses}, which is not valid before {date_text(not_before_ns)}; check the clocks"
    return (
        f"{refuses}; it must be signed by an authority in etcd's --trusted-ca-file, for client authentication"
    )

"""Who is calling: the node or person in the certificate, or the caller that a manager forwards a call for.

A caller has the role in its certificate or the role in the store, whichever allows less, because certificates
stay valid after a demotion. A manager that forwards a call names the original caller. Only managers may do so,
and the original caller is checked as if it had called directly.

The gateway calls the manager on its host by the local socket. For a person with a client certificate it sends the
serial number, and the call then counts as that person's.
"""

import ipaddress
import time
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any
from urllib.parse import unquote

from covey.errors import InvalidArgument, PermissionDenied, Unauthenticated
from covey.identity import PeerCertificate, read_certificate
from covey.identity.certificates import find_issuer
from covey.identity.remote_certificates import read_operator
from covey.identity.validity import date_text, renewal_remedy
from covey.model.objects import ClientCertificate
from covey.model.states import ClientRole, NodeRole

from .metadata import (
    ACCEPT_RISK,
    CALLER_HOST,
    CALLER_NODE,
    CALLER_ROLE,
    CALLER_SERIAL,
    READ,
    RELAY,
    STALE,
    read_code,
    read_digest,
    read_user,
)
from .method import CERTIFIED_PEOPLE, Caller, Method, Role

PEER_CERTIFICATES_CACHED = 4096

LookUpRole = Callable[[str, Method[Any, Any]], NodeRole | None]
"""What the cluster knows of a node that calls a method; None: it is no member."""

FindOperator = Callable[[str], ClientCertificate]
"""Finds a person's certificate by its serial number. Raises `Unauthenticated` if it was revoked or has expired."""


def no_operators(serial: str) -> ClientCertificate:
    """Refuse everybody: for sockets and ports that people on other machines do not use."""
    raise Unauthenticated("client certificates are not accepted here")


_operator = lru_cache(maxsize=PEER_CERTIFICATES_CACHED)(read_operator)


@lru_cache(maxsize=PEER_CERTIFICATES_CACHED)
def _peer(certificate_pem: bytes) -> PeerCertificate:
    return read_certificate(certificate_pem)


def authenticate_local(context: Any, find_operator: FindOperator) -> Caller:
    """Identify the caller on a local socket: root on this host, or the person for whom the gateway calls."""
    metadata = request_metadata(context)
    if CALLER_SERIAL not in metadata:
        return Caller(Role.LOCAL, **_call_options(metadata))
    host = metadata.get(CALLER_HOST, "")
    return _operator_caller(metadata[CALLER_SERIAL], host, find_operator, **_call_options(metadata))


def _call_options(metadata: Mapping[str, str]) -> dict[str, Any]:
    """Read the fields of `Caller` that a client chooses. A manager that forwards a call passes them on."""
    return {
        "stale": metadata.get(READ) == STALE,
        "user": read_user(metadata),
        "accepts_risk": metadata.get(ACCEPT_RISK) == "1",
        "risk_code": read_code(metadata),
        "plan_digest": read_digest(metadata),
    }


def role_of_client(role: ClientRole, is_pipeline: bool) -> Role:
    """Return the role of a caller with such a client certificate."""
    if is_pipeline:
        return Role.PIPELINE
    return Role.OPERATOR if role is ClientRole.OPERATOR else Role.VIEWER


def _operator_caller(serial: str, host: str, find_operator: FindOperator, **others: Any) -> Caller:
    found = find_operator(serial)
    role = role_of_client(found.role, bool(found.stack))
    return Caller(role, host=host, serial=serial, certificate=found.name, stack=found.stack, **others)


def authenticate(
    context: Any, method: Method[Any, Any], role_of: LookUpRole, find_operator: FindOperator = no_operators
) -> Caller:
    """Identify the caller on a port that requires certificates. Raises `Unauthenticated` or `PermissionDenied`."""
    shown = context.auth_context().get("x509_pem_cert")
    host = peer_host(context.peer())
    if not shown:
        raise Unauthenticated(f"{host}: no certificate was presented")
    metadata = request_metadata(context)
    if operator := _operator(shown[0]):
        return _operator_caller(operator.serial, host, find_operator, **_call_options(metadata))
    peer = _peer(shown[0])
    identity = peer.identity
    # TLS checks this only at the handshake, and connections stay open for long.
    if time.time_ns() >= peer.not_after_ns:
        raise Unauthenticated(
            f"the certificate of node {identity.node_id} expired on {date_text(peer.not_after_ns)}. "
            f"{renewal_remedy(identity.role)}"
        )
    certified = Role.MANAGER if identity.role is NodeRole.MANAGER else Role.WORKER
    role = _lesser(certified, identity.node_id, method, role_of)
    caller = Caller(
        role,
        identity.node_id,
        identity.cluster_id,
        host,
        wants_relay=RELAY in metadata,
        **_call_options(metadata),
    )
    if CALLER_ROLE not in metadata:
        return caller
    return _original(caller, metadata, method, role_of, find_operator)


def require_trusted_issuer(context: Any, root_pem: bytes) -> None:
    """Refuse a call on a connection that has outlasted the root of its certificate. TLS checks only the handshake."""
    shown = context.auth_context().get("x509_pem_cert")
    if shown and not _is_trusted(root_pem, shown[0]):
        raise Unauthenticated(
            "the root of the caller's certificate was replaced; connect again with a new one"
        )


@lru_cache(maxsize=PEER_CERTIFICATES_CACHED)
def _is_trusted(root_pem: bytes, certificate_pem: bytes) -> bool:
    try:
        find_issuer(root_pem, certificate_pem)
    except InvalidArgument:
        return False
    return True


def _lesser(certified: Role, node_id: str, method: Method[Any, Any], role_of: LookUpRole) -> Role:
    known = role_of(node_id, method)
    if known is None:
        raise Unauthenticated(f"node {node_id} is not a member of this cluster; it may have been removed")
    return certified if known is NodeRole.MANAGER else Role.WORKER


def _original(
    via: Caller,
    metadata: Mapping[str, str],
    method: Method[Any, Any],
    role_of: LookUpRole,
    find_operator: FindOperator,
) -> Caller:
    """Return the original caller of a request that a manager forwards."""
    if via.role is not Role.MANAGER:
        raise PermissionDenied(f"only managers may forward requests of others; the caller is {via}")
    try:
        role = Role(metadata[CALLER_ROLE])
    except ValueError:
        raise Unauthenticated(
            f"{via} forwards a request of an unknown role {metadata[CALLER_ROLE]!r}"
        ) from None
    node_id, host = metadata.get(CALLER_NODE, ""), metadata.get(CALLER_HOST, "")
    if role in CERTIFIED_PEOPLE:
        serial = metadata.get(CALLER_SERIAL, "")
        return _operator_caller(serial, host, find_operator, via=via.node_id, **_call_options(metadata))
    if role in (Role.WORKER, Role.MANAGER):
        role = _lesser(role, node_id, method, role_of)
    return Caller(role, node_id, via.cluster_id, host, via=via.node_id, **_call_options(metadata))


def request_metadata(context: Any) -> dict[str, str]:
    """Read the text metadata of a call. If a key occurs several times, its last value counts."""
    return {key: value for key, value in context.invocation_metadata() or () if isinstance(value, str)}


def peer_host(peer: str) -> str:
    """Return the address in grpc's `ipv4:10.0.0.1:4321` or `ipv6:%5Bfd00::1%5D:4321`, without the port."""
    host = unquote(peer.partition(":")[2]).rpartition(":")[0].strip("[]")
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return host
    mapped = getattr(address, "ipv4_mapped", None)
    return str(mapped or address)

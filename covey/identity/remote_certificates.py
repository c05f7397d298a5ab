"""Certificates for operating a cluster from another machine: those of people, and that of the port for Docker's clients.

A person's certificate counts as long as the cluster's state lists it (`Cluster.client_certificates`). So it can be
revoked at once, and a certificate that was not issued by the cluster is worth nothing even with the right signature.
"""

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from covey.errors import Unauthenticated
from covey.model.objects import ClientCertificate, Cluster
from covey.model.states import ClientRole

from .certificates import RootAuthority, make_subject, sign_certificate, single_value, utc_ns
from .validity import date_text

# Releases without viewers know only the first unit, so they refuse a viewer and cannot take it for an operator.
_UNITS = {ClientRole.OPERATOR: "covey-operator", ClientRole.VIEWER: "covey-viewer"}
_PIPELINE_UNIT = "covey-pipeline"  # likewise, none takes it for a viewer of the whole cluster
_ROLES = {unit: role for role, unit in _UNITS.items()} | {_PIPELINE_UNIT: ClientRole.VIEWER}
NEW_CERTIFICATE = (
    "`covey cluster client-certificate NAME`, adding --deploys STACK for a pipeline or --role "
    "viewer for a viewer: without either, it has full control of the cluster"
)
_SERVER_UNIT = "covey-docker-api"


@dataclass(frozen=True, slots=True)
class OperatorCertificate:
    """The content of a person's certificate. `serial` is the serial number in hexadecimal."""

    name: str
    serial: str
    not_after_ns: int
    role: ClientRole
    is_pipeline: bool = False


def sign_operator(
    root: RootAuthority,
    request_pem: bytes,
    name: str,
    cluster_id: str,
    now_ns: int,
    lifetime_ns: int,
    role: ClientRole = ClientRole.OPERATOR,
    *,
    is_pipeline: bool = False,
) -> bytes:
    """Sign a person's certificate. It is only valid for clients."""
    subject = make_subject(name, cluster_id, _PIPELINE_UNIT if is_pipeline else _UNITS[role])
    usages = [ExtendedKeyUsageOID.CLIENT_AUTH]
    return sign_certificate(root, request_pem, subject, usages, (), now_ns, lifetime_ns)


def sign_server(
    root: RootAuthority,
    request_pem: bytes,
    names: Sequence[str],
    cluster_id: str,
    now_ns: int,
    lifetime_ns: int,
) -> bytes:
    """Sign the certificate of a port for Docker's clients, which check that it has the name or address they use."""
    subject = make_subject("covey", cluster_id, _SERVER_UNIT)
    usages = [ExtendedKeyUsageOID.SERVER_AUTH]
    return sign_certificate(
        root, request_pem, subject, usages, [_general_name(name) for name in names], now_ns, lifetime_ns
    )


def _general_name(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)


def read_operator(certificate_pem: bytes) -> OperatorCertificate | None:
    """Read a person's certificate; None if it is that of something else. TLS has checked whether it is genuine."""
    try:
        certificate = x509.load_pem_x509_certificate(certificate_pem)
        role = _ROLES.get(unit := single_value(certificate.subject, NameOID.ORGANIZATIONAL_UNIT_NAME))
        if role is None:
            return None
        name = single_value(certificate.subject, NameOID.COMMON_NAME)
    except (ValueError, x509.InvalidVersion, UnsupportedAlgorithm):
        return None
    return OperatorCertificate(
        name,
        f"{certificate.serial_number:x}",
        utc_ns(certificate.not_valid_after_utc),
        role,
        unit == _PIPELINE_UNIT,
    )


def find_operator(cluster: Cluster, serial: str, now_ns: int) -> ClientCertificate:
    """Return what the cluster knows of a person's certificate. Raises `Unauthenticated` if it was revoked or expired."""
    found = next((each for each in cluster.client_certificates if each.serial == serial), None)
    if found is None:
        raise Unauthenticated(
            "this client certificate was revoked, or the cluster does not know it; get another one with "
            f"{NEW_CERTIFICATE}"
        )
    if now_ns >= found.expires_at_ns:
        raise Unauthenticated(
            f"the client certificate {found.name} expired on {date_text(found.expires_at_ns)}; get another "
            f"one with `covey cluster client-certificate {found.arguments}`"
        )
    return found

"""The cluster's root CA for routes, its ACME account, and the requests that change them.

Enabling ACME again keeps the account. Disabling it forgets the account's key and the secret with the zones, so
disabling and enabling replaces that key; the old account is not deactivated at the CA. The key of an external
account binding is never stored.
"""

import re
from collections.abc import Callable
from typing import NamedTuple
from urllib.parse import urlsplit

from msgspec.structs import replace

from covey import limits
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.objects import (
    AcmeAccount,
    Cluster,
    KeyedCertificate,
    RootCa,
    RouteAuthority,
    RouteCertificate,
)
from covey.model.route_certificates import CERTIFICATE_LABEL, UNTIL_ACME, AcmeRegistration
from covey.model.routing.routes import is_wildcard
from covey.model.states import CertificateIssuer
from manager.store.draft import Draft
from manager.store.view import View

from .dns_zones import dns_secret_id, set_dns_secret
from .pem import certificates_pem, read_certificates

AUTHORITY_ID = "routes"
SECOND_NS = 10**9
DELIVERY_NS = 2 * SECOND_NS  # before a first order, for a new route or thumbprint to reach all nodes

_EMAIL = re.compile(r"[A-Za-z0-9.!$&'*+/=^_`{|}~-]{1,64}@[A-Za-z0-9.-]{1,253}")


class KeyMaker(NamedTuple):
    """The operations that need randomness: making a key, a root for a cluster's id, a certificate for a host."""

    new_key: Callable[[], str]
    new_root: Callable[[str, int], RootCa]
    sign: Callable[[RootCa, str, int], KeyedCertificate]


def find_authority(view: View) -> RouteAuthority | None:
    """Return the root CA for routes with the ACME account; None if they were never needed."""
    return view.get(RouteAuthority, AUTHORITY_ID)


def find_account(view: View) -> AcmeAccount | None:
    """Return the ACME account; None if ACME is off."""
    authority = find_authority(view)
    return authority.account if authority is not None else None


def takes_acme(certificate: RouteCertificate) -> bool:
    """Tell whether the cluster orders for a host while ACME is on.

    No CA can validate a `.localhost` name, and none a wildcard by HTTP.
    """
    if (
        certificate.no_acme
        or certificate.wildcard
        or (is_wildcard(certificate.id) and not certificate.by_dns)
    ):
        return False
    keeps_its_own = certificate.issuer is CertificateIssuer.SECRET and not certificate.stand_in
    return not (certificate.unused or keeps_its_own or certificate.id.rpartition(".")[2] == "localhost")


def ensure_authority(draft: Draft, keys: KeyMaker, now_ns: int) -> RouteAuthority:
    """Return the root CA for routes with the ACME account. The root is created on first use."""
    authority = find_authority(draft)
    if authority is None:
        (cluster,) = draft.all(Cluster)
        draft.put(authority := RouteAuthority(id=AUTHORITY_ID, root=keys.new_root(cluster.id, now_ns)))
    return authority


def checked_registration(wanted: AcmeRegistration) -> AcmeRegistration:
    """Validate the settings that enable ACME. Of the CA file, only the certificates are kept."""
    _check_directory(wanted.directory_url)
    if wanted.email and not _EMAIL.fullmatch(wanted.email):
        raise InvalidArgument(
            f"--email {wanted.email[:300]!r} is not valid; give one address, like ops@example.com"
        )
    if bool(wanted.eab_key_id) != bool(wanted.eab_key):
        raise InvalidArgument("an external account binding needs both --eab-key-id and --eab-key-file")
    if wanted.eab_key and not re.fullmatch(r"[A-Za-z0-9_-]{16,1024}={0,2}", wanted.eab_key):
        raise InvalidArgument(
            "--eab-key-file does not have a key in base64url; give only the key, as the CA shows it"
        )
    if not wanted.ca_pem:
        return wanted
    if len(wanted.ca_pem) > limits.root_file_bytes_max:
        most = limits.root_file_bytes_max
        raise InvalidArgument(f"--ca-file has more than {most} bytes; give only the root of the CA's server")
    try:
        found = read_certificates(wanted.ca_pem)
    except InvalidArgument as error:
        raise InvalidArgument(f"--ca-file {error}") from error
    return replace(wanted, ca_pem=certificates_pem(found))


def _check_directory(url: str) -> None:
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme == "https" and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_valid = False
    if "@" in url.partition("//")[2].partition("/")[0]:
        raise InvalidArgument("--directory has a user or password; ACME uses none, so leave them out")
    if not is_valid or not re.fullmatch(r"[!-~]{1,2000}", url):
        raise InvalidArgument(
            f"--directory {url[:300]!r} is not valid; give the URL that the CA names, like https://ca.example.com/directory"
        )


def set_account(draft: Draft, account: AcmeAccount | None, keys: KeyMaker, now_ns: int) -> None:
    """Turn ACME on, change its settings, or turn it off. Forgets failures, and orders of another account or secret."""
    authority = ensure_authority(draft, keys, now_ns)
    before = authority.account
    is_same = before is not None and account is not None and before.url == account.url
    draft.put(replace(authority, account=account))
    if account is None:
        set_dns_secret(draft, None)
    moved = {each.host for each in authority.records if each.secret_id != dns_secret_id(draft)}
    for each in list(draft.all(RouteCertificate)):
        if each.issuer is not CertificateIssuer.SECRET or each.stand_in:
            order = each.order if is_same and each.id not in moved else None
            draft.put(replace(each, order=order, failures=0, problem=None, retry_at_ns=now_ns + DELIVERY_NS))


def renew_now(draft: Draft, host: str) -> None:
    """Make the certificate of a host due, and end the wait after a failure. An order under way goes on."""
    certificate = draft.get(RouteCertificate, host)
    if certificate is None or certificate.unused:
        raise NotFound(f"no route with HTTPS has the host {host[:300]!r}; `covey route ls` lists the routes")
    if certificate.wildcard:
        raise FailedPrecondition(
            f"{host} uses the certificate of {certificate.wildcard}; renew that: "
            f"covey route renew '{certificate.wildcard}'"
        )
    is_ordered = takes_acme(certificate) and find_account(draft) is not None
    if certificate.issuer is CertificateIssuer.SECRET and not is_ordered:
        name = certificate.source
        raise FailedPrecondition(
            f"the certificate of {host} is from secret {name}; update the secret: covey secret update {name} FILE. To "
            f"switch to ACME, enable ACME, and give the secret the label {CERTIFICATE_LABEL}={UNTIL_ACME}"
        )
    if certificate.issuer is CertificateIssuer.ACME and certificate.no_acme:
        raise FailedPrecondition(
            f"the certificate of {host} is from an ACME CA, and a route of that host has acme=false; remove that first"
        )
    if certificate.issuer is CertificateIssuer.ACME and find_account(draft) is None:
        raise FailedPrecondition(
            f"the certificate of {host} is from an ACME CA, and ACME is off; run `covey route acme enable` first"
        )
    if certificate.issuer is CertificateIssuer.ACME and not is_ordered:
        raise FailedPrecondition(
            f"the certificate of {host} is from an ACME CA, and needs DNS; add --dns to your `covey route acme enable`"
        )
    draft.put(replace(certificate, renew_at_ns=0, hint_at_ns=0, retry_at_ns=0))

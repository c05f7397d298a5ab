"""The certificates of routes as people see them, and what they set for ACME. Pure."""

from datetime import UTC, datetime
from typing import Final

from .objects import CertificateProblem, Part
from .states import CertificateIssuer

CERTIFICATE_LABEL: Final = "covey.route-certificate"
"""Marks a secret that has a certificate with its key, for the routes whose hosts it names."""
UNTIL_ACME: Final = "until-acme"
"""As the value of that label: the certificate serves each host only until the ACME CA has issued one for it."""


class CertificateStatus(Part, frozen=True):
    """The certificate that a host has. It is `ordering` while one from the ACME CA is due, also between attempts.

    `secret` is the name of the one that it is from. After a failure, the next attempt is at `retry_at_ns`.
    With a `wildcard`, it has or awaits the certificate of that host.
    """

    host: str = ""
    issuer: CertificateIssuer = CertificateIssuer.CLUSTER
    secret: str = ""
    expires_at_ns: int = 0
    ordering: bool = False
    problem: CertificateProblem | None = None
    retry_at_ns: int = 0
    wildcard: str = ""


class DnsChallenges(Part, frozen=True):
    """The secret with the zones whose hosts are proved by DNS, and a line for each record that may be there now."""

    secret: str = ""
    zones: tuple[str, ...] = ()
    records: tuple[str, ...] = ()


class AcmeRegistration(Part, frozen=True):
    """What people give to turn ACME on. `eab_key_id` and `eab_key` bind the account to one that they have at the CA.

    `dns_secret` names the secret with zones. None keeps the present one, and with "" all hosts are proved by HTTP.
    """

    directory_url: str = ""
    ca_pem: str = ""
    email: str = ""
    agrees_to_terms: bool = False
    eab_key_id: str = ""
    eab_key: str = ""
    dns_secret: str | None = None

    def __repr__(self) -> str:
        """Leave out the key."""
        return f"AcmeRegistration(directory_url={self.directory_url!r})"


def minute_text(at_ns: int) -> str:
    """Format a time for messages: `2027-03-01 12:30 UTC`."""
    return f"{datetime.fromtimestamp(at_ns // 10**9, UTC):%Y-%m-%d %H:%M} UTC"


def status_text(status: CertificateStatus | None, now_ns: int) -> str:
    """Say in a table's cell where a certificate is from and when it ends, or what is wrong. None: there is none yet."""
    if status is None:
        return "pending"
    origin = {
        CertificateIssuer.CLUSTER: "cluster's root",
        CertificateIssuer.ACME: f"ACME for {status.wildcard}" if status.wildcard else "ACME",
        CertificateIssuer.SECRET: f"secret {status.secret}",
    }[status.issuer]
    end = minute_text(status.expires_at_ns)
    if status.expires_at_ns - now_ns > 2 * 86_400 * 10**9:
        end = end.partition(" ")[0]
    text = f"{origin}, {'until' if status.expires_at_ns > now_ns else 'expired'} {end}"
    if status.problem is not None:
        return f"{text}; {status.problem.cause}"
    return f"{text}; ordering" if status.ordering else text


def problem_text(problem: CertificateProblem) -> str:
    """Give cause, detail and remedy in one line."""
    detail = f" ({problem.detail})" if problem.detail else ""
    return f"{problem.cause}{detail}; {problem.remedy}"

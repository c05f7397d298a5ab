"""Why a host lacks its certificate, and what to do about it. The CA's types of errors are in RFC 8555, 6.7."""

import re

from covey.model.names import node_name
from covey.model.nodes.conditions import should_serve_routes
from covey.model.objects import CertificateProblem, Cluster, Node
from covey.model.routing.routes import route_settings
from manager.store.view import View

from .calls import CallFailed

DETAIL_CHARS_MAX = 400

# The codes of failures that are not the CA's.
UNREACHABLE = "unreachable"
UNTRUSTED = "untrusted"
NOT_UNDERSTOOD = "not-understood"
UNFINISHED = "unfinished"
UNUSABLE = "unusable"
NO_PACKAGE = "no-package"
DNS_ZONE = "dns-zone"
DNS_PROVIDER = "dns-provider"
DNS_NOT_SERVED = "dns-not-served"
DNS_NOT_SEEN = "dns-not-seen"
# `unauthorized` means this in a challenge, and something else for the account.
WRONG_ANSWER = "incorrectResponse"

_POINT = "point all A and AAAA records of the name at nodes that serve routes, or at their load balancer"
_AGAIN = "run `covey route acme enable` again"
_ACCOUNT = (
    "account",
    "the CA does not accept the cluster's account",
    "run `covey route acme disable`, then enable it again",
)
_OTHER = ("refused", "the CA has refused the order", "see the CA's error in `covey service why`")
_KNOWN = {
    "dns": ("name-unknown", "the CA finds no address for the name", _POINT),
    WRONG_ANSWER: (
        "name-points-elsewhere",
        "the name points elsewhere: another server answered the CA",
        _POINT,
    ),
    "caa": ("caa", "a CAA record of the domain forbids this CA", "add the CA to the domain's CAA records"),
    "rejectedIdentifier": (
        "name-refused",
        "the CA does not issue certificates for this name",
        "use another name, or put a certificate for it into a secret",
    ),
    "rateLimited": (
        "rate-limit",
        "a rate limit of the CA is reached",
        "wait: the order is retried when the CA allows",
    ),
    "accountDoesNotExist": ("account", "the CA does not know the cluster's account", _AGAIN),
    "unauthorized": _ACCOUNT,
    "userActionRequired": (
        "account",
        "the CA requires an action, such as agreeing to new terms",
        _OTHER[2],
    ),
    "serverInternal": ("ca-failed", "the CA has an internal error", "wait, or see the CA's status page"),
    UNREACHABLE: (
        "ca-unreachable",
        "the leader cannot reach the CA",
        "let all managers reach the CA by HTTPS",
    ),
    UNTRUSTED: (
        "ca-unreachable",
        "the leader does not trust the CA's server",
        "give the root of its certificate: covey route acme enable --ca-file FILE",
    ),
    NOT_UNDERSTOOD: ("ca-failed", "the CA's response is not valid ACME", "check the URL of its directory"),
    UNFINISHED: (
        "ca-failed",
        "the CA has not finished the order in time",
        "wait, or see the CA's status page",
    ),
    UNUSABLE: (
        "ca-failed",
        "the certificate that the CA sent cannot be used",
        "check the clocks, or ask the CA",
    ),
    DNS_ZONE: (
        DNS_ZONE,
        "the leader cannot read the zone",
        "check the zones in the secret of --dns, and their name_servers",
    ),
    DNS_PROVIDER: (
        DNS_PROVIDER,
        "the call to the DNS provider has failed",
        "check the provider and its credentials in the secret of --dns",
    ),
    DNS_NOT_SERVED: (
        DNS_NOT_SERVED,
        "the record has not reached all name servers in time",
        "in the secret of --dns, raise the zone's timeout, or give the name_servers that the CA queries",
    ),
    DNS_NOT_SEEN: (
        DNS_NOT_SEEN,
        "the CA cannot find the record",
        "check that the zone is delegated to these name servers, or raise its delay in the secret of --dns",
    ),
    NO_PACKAGE: ("no-package", "the leader lacks a Python package", "install it on all managers"),
}


def of_failure(view: View, failure: CallFailed) -> CertificateProblem:
    """Name the cause of a failed call. Only the detail is the CA's text, on one line and without control characters."""
    known = (
        _no_connection(view, failure.address) if failure.code == "connection" else _KNOWN.get(failure.code)
    )
    kind, cause, remedy = known or _OTHER
    return CertificateProblem(kind, cause, remedy, one_line(failure.detail))


def one_line(text: str) -> str:
    """Return the words of another server so that they are fit to store and to show."""
    return re.sub(r"[^!-~]+", " ", text).strip()[:DETAIL_CHARS_MAX]


def _no_connection(view: View, address: str) -> tuple[str, str, str]:
    """Tell a closed port from a wrong address. Behind NAT or a load balancer, a right one is no node's."""
    if (port := route_settings(view.all(Cluster)).http_port) != 80:
        cause = f"the CA cannot connect to port 80, and the cluster serves HTTP on port {port}"
        return (
            "port-closed",
            cause,
            "forward port 80 to it, or run `covey cluster update --route-http-port 80`",
        )
    if not address:
        return (
            "port-closed",
            "the CA cannot connect to port 80",
            f"open that port in the firewall, and {_POINT}",
        )
    for node in view.all(Node):
        if address in (node.status.address, node.description.data_address):
            where = f"node {node_name(node)} ({address})"
            if not should_serve_routes(node):
                return "name-points-elsewhere", f"the name points at {where}, which serves no routes", _POINT
            remedy = "open it in the firewall; `covey node ls` shows whether the node's proxy runs"
            return "port-closed", f"port 80 of {where} is closed to the CA", remedy
    cause = f"the name points at {address}, which is not the address of a node, and whose port 80 is closed"
    return "name-points-elsewhere", cause, f"{_POINT}; if that address leads to them, open its port 80"


def ending(has_ended: bool, remedy: str) -> CertificateProblem:
    """Describe a certificate that nothing renews."""
    if has_ended:
        return CertificateProblem("expired", "the certificate has expired", remedy)
    return CertificateProblem("expiring", "the certificate expires soon, and nothing renews it", remedy)


WILDCARD = CertificateProblem(
    "wildcard",
    "wildcard certificates cannot be issued with the HTTP challenge",
    "repeat your `covey route acme enable` with --dns for its zone, "
    "add a certificate of your own as a secret with the label covey.route-certificate, or give the route acme=false",
)


def of_registration(view: View, failure: CallFailed) -> CertificateProblem:
    """Name the cause of a failed registration of an account."""
    problem = of_failure(view, failure)
    if failure.code == "externalAccountRequired":
        cause, remedy = "the CA requires an external account binding", "give --eab-key-id and --eab-key-file"
    elif problem.kind in ("account", "refused"):
        cause, remedy = (
            "the CA has refused the account",
            "check --directory, --email and the external account binding",
        )
    else:
        return problem
    return CertificateProblem("account", cause, remedy, problem.detail)

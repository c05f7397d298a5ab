"""Decides which client certificates people can have, and revokes them. Signs nothing.

The cluster lists the valid ones; see `covey.identity.remote_certificates`. Expired ones are deleted with the next change.
"""

from collections.abc import Sequence

from msgspec.structs import replace

from covey import limits
from covey.errors import AlreadyExists, NotFound, ResourceExhausted
from covey.model.address import is_server_name
from covey.model.objects import ClientCertificate, Cluster, Service
from covey.model.quantity import duration_text
from covey.model.stacks import stack_of
from covey.model.updates.stable_revision import current_revision
from covey.validation.errors import check_name, invalid
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View

_HOUR_NS = 3_600 * 1_000_000_000
_OWN_DOMAIN = ".covey.internal"  # by which clients know managers


def check_request(name: str, lifetime_ns: int) -> None:
    """Check what somebody wants to have a certificate for."""
    check_name("client certificate", name)
    most_h = limits.client_certificate_days_max * 24
    if not _HOUR_NS <= lifetime_ns <= most_h * _HOUR_NS:
        raise invalid("expiry", duration_text(lifetime_ns), f"is out of range; use 1h to {most_h}h")


def check_stack(view: View, stack: str) -> None:
    """Check the stack of a pipeline. One that is mistyped could later become somebody else's."""
    if not stack or all(
        stack_of(current_revision(view, each).spec.labels) != stack for each in view.all(Service)
    ):
        raise NotFound(f"there is no stack {stack[:200]!r}; deploy it first, or see `covey stack ls`")


def add_certificate(draft: Draft, added: ClientCertificate, now_ns: int) -> None:
    """Make a certificate valid. Raises `AlreadyExists` if its name is taken."""
    cluster = get_cluster(draft)
    valid = _valid(cluster, now_ns)
    if any(each.name == added.name for each in valid):
        raise AlreadyExists(
            f"there is a client certificate {added.name} already; choose another name, or revoke it first: "
            f"covey cluster client-certificate --revoke {added.name}"
        )
    if len(valid) >= limits.client_certificates_max:
        raise ResourceExhausted(
            f"there are {len(valid)} client certificates, which is the maximum; revoke those that are not used: "
            "covey cluster client-certificate lists them"
        )
    draft.put(replace(cluster, client_certificates=(*valid, added)))


def revoke_certificate(draft: Draft, name: str, now_ns: int) -> None:
    """Revoke the certificate with this name. Raises `NotFound` if there is none."""
    cluster = get_cluster(draft)
    valid = _valid(cluster, now_ns)
    kept = tuple(each for each in valid if each.name != name)
    if kept == valid:
        raise NotFound(
            f"there is no client certificate {name!r}; covey cluster client-certificate lists those that are valid"
        )
    draft.put(replace(cluster, client_certificates=kept))


def _valid(cluster: Cluster, now_ns: int) -> tuple[ClientCertificate, ...]:
    return tuple(each for each in cluster.client_certificates if each.expires_at_ns > now_ns)


def check_server_names(names: Sequence[str]) -> None:
    """Check the names and addresses in the certificate of a port for Docker's clients."""
    if not 0 < len(names) <= limits.server_names_max:
        raise invalid("names", len(names), f"are too few or too many; use 1 to {limits.server_names_max}")
    for name in names:
        if not is_server_name(name) or name.lower().endswith(_OWN_DOMAIN):
            raise invalid("name", name, "is not a host name or IP address; use one like docker.example.com")

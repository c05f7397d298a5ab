"""Follows a rotation of the root certificate: renews this node's certificate when it must trust other roots."""

# shell: renews the certificate

import time
from collections.abc import Sequence

from covey.errors import FailedPrecondition, Unavailable
from covey.identity import NodeIdentity, root_digest
from covey.identity.certificates import find_issuer, load_root, split_roots, utc_ns

from .daemon import Daemon


async def follow_roots(daemon: Daemon, roots: Sequence[str]) -> None:
    """Return once this node trusts the roots with these digests and no others, and the first signed its certificate.

    The managers take the next step when all nodes have returned from here, so anything less is an error.
    """
    if not has_roots(_identity(daemon), roots):
        await daemon.renew()
    identity = _identity(daemon)
    if not has_roots(identity, roots):
        raise Unavailable("the rotation of the root certificate has changed meanwhile")
    for root in map(load_root, split_roots(identity.root_pem)):
        if time.time_ns() < utc_ns(root.not_valid_before_utc):
            raise FailedPrecondition(
                f"the new root is not valid before {root.not_valid_before_utc:%Y-%m-%d %H:%M:%S} UTC; "
                "check the clock of this host"
            )


def has_roots(identity: NodeIdentity, roots: Sequence[str]) -> bool:
    """Tell whether a node trusts exactly the roots with these digests, and has a certificate of the first."""
    trusted = {root_digest(root) for root in split_roots(identity.root_pem)}
    issuer = root_digest(find_issuer(identity.root_pem, identity.certificate_pem))
    return trusted == set(roots) and issuer == roots[0]


def _identity(daemon: Daemon) -> NodeIdentity:
    assert daemon.member is not None, "only a node is told to follow roots"
    return daemon.member[1]

"""A manager signs its own certificate anew when it has expired or is not valid yet.

Renewal over the network needs a valid certificate, so a cluster that was off for long could never start again. The
manager has the root's key anyway, so this gives it nothing new: the others take its role from their own stores.
coveyd renews valid certificates, and reads the file again before it uses it.
"""

# shell: looks at the clock now and then, and writes the certificate

import asyncio
import logging
import time
from pathlib import Path

from covey.errors import CoveyError, FailedPrecondition
from covey.identity import NodeIdentity, RootAuthority, create_request, node_identity, sign_request
from covey.identity.certificates import validity_of
from covey.identity.validity import invalidity
from covey.io.waiting import aligned_s
from covey.model.objects import Node
from covey.model.states import NodeRole
from covey.wire.tls import LoadIdentity
from manager.store.lookup import get_cluster
from manager.store.view import View

OWN_CERTIFICATE_CHECK_S = 2.0

log = logging.getLogger(__name__)


def sign_own(view: View, own: NodeIdentity, now_ns: int) -> NodeIdentity:
    """Return `own` with a certificate that is valid now. Raises `FailedPrecondition` with the reason if it may not."""
    cluster = get_cluster(view)
    node = view.get(Node, own.identity.node_id)
    if node is None or node.role is not NodeRole.MANAGER or own.identity.role is not NodeRole.MANAGER:
        raise FailedPrecondition("the cluster's state does not list this node as a manager")
    root = RootAuthority(cluster.root_ca.certificate_pem.encode(), cluster.root_ca.key_pem.encode())
    if why := invalidity(*validity_of(root.certificate_pem), now_ns):
        raise FailedPrecondition(f"the cluster's root certificate {why}")
    request = create_request(own.key_pem)
    certificate = sign_request(root, request, own.identity, now_ns, cluster.spec.node_certificate_ns)
    return NodeIdentity.of(own.key_pem, certificate, own.root_pem)


class OwnCertificate:
    """Keeps the certificate in `directory` valid, with the root key in this manager's own store."""

    def __init__(self, store: View, directory: Path, identity: LoadIdentity) -> None:
        self._store = store
        self._directory = directory
        self._identity = identity
        self._logged = ""

    def check(self) -> None:
        """Replace the certificate if it is not valid now. A failure is logged once."""
        why = "cannot be read"
        try:
            own, now_ns = self._identity(), time.time_ns()
            why = invalidity(own.not_before_ns, own.not_after_ns, now_ns)
            if why:
                node_identity.save_certificate(self._directory, sign_own(self._store, own, now_ns))
                log.warning("this manager has issued itself a new certificate: the old one %s", why)
            self._logged = ""
        except (CoveyError, OSError) as error:
            if str(error) != self._logged:
                log.error("this manager cannot renew its certificate, which %s: %s", why, error)
            self._logged = str(error)

    async def run(self) -> None:
        """Check until cancelled: the clock may jump at any time."""
        while True:
            await asyncio.sleep(aligned_s(OWN_CERTIFICATE_CHECK_S))
            self.check()

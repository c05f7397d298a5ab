"""What `covey cluster status` says about the root certificate."""

from collections.abc import Iterator

from covey import limits
from covey.identity.certificates import load_root, utc_ns
from covey.model.objects import Cluster, Node
from covey.model.root_rotation import progress_text
from manager.store.view import View

_DAY_NS = 24 * 3_600 * 1_000_000_000


def notes_on_root(view: View, now_ns: int) -> Iterator[str]:
    """Say how far a rotation is, or that one is due."""
    for cluster in view.all(Cluster):
        if cluster.root_rotation.in_progress:
            yield f"the root certificate is being rotated; {progress_text(cluster, list(view.all(Node)))}"
        elif cluster.root_ca.certificate_pem:
            end = load_root(cluster.root_ca.certificate_pem.encode()).not_valid_after_utc
            if utc_ns(end) - now_ns < limits.root_expiry_note_days * _DAY_NS:
                yield (
                    f"the root certificate expires on {end:%Y-%m-%d}, and then no node can connect; replace it "
                    "before: covey cluster ca --rotate"
                )

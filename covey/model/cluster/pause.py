"""The pause after a restore of the cluster (`Cluster.is_paused`).

A restored cluster may be a drill, beside the one that serves. So it does nothing to the world outside until somebody
resumes it. Whatever the pause holds back reads `is_paused`, and has a line in `paused_work`.
"""

from covey.model.objects import Cluster

RESUME_COMMAND = "covey cluster resume"


def paused_work(cluster: Cluster) -> list[str]:
    """Name what the pause holds back, in plural. Empty if there is no pause, or if nothing of that is set up."""
    is_set_up = {
        "notifications": bool(cluster.spec.notify_secret),
        "backups": bool(cluster.backups.secret_id),
        "DNS challenges": bool(cluster.dns_secret_id),
        "changes of address records": cluster.address_records is not None,
    }
    return [name for name, is_set in is_set_up.items() if is_set and cluster.is_paused]


def pause_words(cluster: Cluster) -> tuple[str, str] | None:
    """Return the cause and the remedy of the pause, if it holds anything back."""
    if not (work := paused_work(cluster)):
        return None
    return (
        f"{' and '.join(work)} are paused, because the cluster was restored and may be a test",
        f"if this is the production cluster, run `{RESUME_COMMAND}`",
    )

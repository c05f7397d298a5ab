"""The problems of notifications themselves."""

from collections.abc import Iterator

from covey.model.names import listed, node_name
from covey.model.objects import NotificationReceiver
from covey.model.problem import ClusterProblem, ProblemKind, ProblemSeverity

from .facts import ProblemFacts


def failure_key(receiver_id: str) -> str:
    """Return the key of the problem that a receiver fails. Viewers see it: it is too short to confirm a guessed URL."""
    return f"notifications:{receiver_id[:4]}"


def failing_deliveries(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Find the receivers whose last delivery has failed."""
    secret = facts.cluster.spec.notify_secret
    for each in facts.view.all(NotificationReceiver) if secret and not facts.cluster.is_paused else ():
        if each.error:
            yield ClusterProblem(
                failure_key(each.id),
                ProblemKind.NOTIFICATIONS_FAILING,
                ProblemSeverity.WARNING,
                f"Notifications to {each.name} fail",
                f"the URL in {each.name} of secret {secret} cannot be notified: {each.error}",
                f"Fix the receiver, or the URL with `covey secret update {secret} FILE`; "
                "`covey cluster test-notifications` tries it at once",
                began_at_ns=each.failing_since_ns,
            )


def managers_without_apprise(facts: ProblemFacts) -> Iterator[ClusterProblem]:
    """Name the managers that would be silent as leaders."""
    ids = facts.cluster.managers_without_apprise
    if ids and (nodes := [node for node in facts.nodes if node.id in ids]):
        yield ClusterProblem(
            ProblemKind.APPRISE_MISSING,
            ProblemKind.APPRISE_MISSING,
            ProblemSeverity.WARNING,
            "A manager cannot send notifications",
            f"Apprise is not installed on {listed(sorted(map(node_name, nodes)))}, and a leader without it sends nothing",
            "install it there with the Python that runs Covey: `python -m pip install apprise`",
            node_id=nodes[0].id,
        )

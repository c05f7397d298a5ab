"""Says in words why a certificate is not valid at a given time, and what to do about it."""

from datetime import UTC, datetime

from covey import limits
from covey.model.states import NodeRole

BACKDATE_NS = limits.node_certificate_backdate_hours * 3_600 * 1_000_000_000


def date_text(time_ns: int) -> str:
    """Format a time for messages, to the minute."""
    return f"{datetime.fromtimestamp(time_ns // 1_000_000_000, UTC):%Y-%m-%d %H:%M} UTC"


def invalidity(not_before_ns: int, not_after_ns: int, now_ns: int) -> str:
    """Return the end of a sentence that begins with a certificate; empty if it is valid at `now_ns`."""
    if now_ns >= not_after_ns:
        return f"expired on {date_text(not_after_ns)}"
    if now_ns < not_before_ns:
        return f"is not valid before {date_text(not_before_ns)}; check the clock of this host"
    return ""


def renewal_remedy(role: NodeRole) -> str:
    """Say how a node with this role gets a valid certificate."""
    name = role.name.lower()
    command = f"run on it the `covey join` command that `covey join-token {name}` prints on a manager"
    if role is NodeRole.MANAGER:
        return f"A manager renews it by itself within seconds; if this node does not, {command}"
    return f"To renew it and keep the node's id, {command}"


def clock_problem(host_ns: int, manager_ns: int, lifetime_ns: int) -> str:
    """Say why a host cannot use a certificate that a manager signs now; empty if it can."""
    if manager_ns - BACKDATE_NS <= host_ns < manager_ns + lifetime_ns:
        return ""
    return (
        f"the clock of this host says {date_text(host_ns)}, and the manager's says {date_text(manager_ns)}; "
        "correct the clock that is wrong, then try again"
    )

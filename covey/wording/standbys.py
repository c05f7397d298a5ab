"""Says where the standby of a volume is, and how far behind."""

from covey.model.quantity import age
from covey.model.standbys import StandbyStatus


def lag_text(standby: StandbyStatus) -> str:
    """Say how much a switch would give up: `4 seconds behind`."""
    if not standby.equal_at_ns:
        return "no complete copy yet"
    return f"{age(standby.lag_ns / 1e9)} behind{' (late)' if standby.is_late else ''}"


def standby_text(standby: StandbyStatus | None, node: str) -> str:
    """Return the cell of a table, with the name of the standby's node; empty if the volume is to have no standby."""
    if standby is None:
        return ""
    return f"{node}, {lag_text(standby)}" if standby.node_id else "missing"


def fault_text(standby: StandbyStatus) -> str:
    """Say what is wrong with a standby; empty if nothing is."""
    return standby.fault or (standby.no_room and f"its tasks could not start there: {standby.no_room}")

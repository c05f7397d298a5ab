"""What people have to know before a service goes on without a node that is down. Pure."""

from covey.model.backups import moment_text
from covey.model.quantity import elapsed_text

START_AGAIN = "If you can start it again, do that instead: it loses nothing"


def down_text(node: str) -> str:
    """Name the way that loses nothing."""
    return f"node {node} is down. {START_AGAIN}"


def cut_off_text(node: str) -> str:
    """Warn that a node which does not answer may still run."""
    return (
        f"if {node} is only cut off, its tasks may still serve, and what they write is given up too; power it off if "
        "you can"
    )


def writes_after(at_ns: int, node: str, down_at_ns: int) -> str:
    """Name the writes that a copy of the moment `at_ns` lacks."""
    text = f"what was written after {moment_text(at_ns)}"
    if down_at_ns <= at_ns:
        return text
    return f"{text}, {elapsed_text((down_at_ns - at_ns) // 10**6)} before {node} was marked as down"

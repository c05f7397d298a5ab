"""Moves the state of a removed member out of the way, so that its node can join again under a new id."""

from pathlib import Path

from covey.io import files
from covey.io.cleanup import clean_up


def archive_state(state: Path) -> Path:
    """Move STATE/manager to STATE/manager.removed, and return that path. What was there before is deleted.

    The Raft id of a removed member can never be used again (thesis 4.1), so the group does not need its log. It is
    kept until the next time, or until the node leaves, in case somebody needs it. The disk must be closed.
    """
    kept, aside = state / "manager", state / "manager.removed"
    clean_up(aside)
    kept.rename(aside)
    files.sync_directory(state)
    return aside

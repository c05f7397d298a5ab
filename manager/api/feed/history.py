"""The latest commits, numbered without gaps, for any number of readers. Pure."""

from collections import deque
from collections.abc import Sequence

from covey import limits
from manager.control.visible import HIDDEN_KINDS
from manager.store.kinds import ObjectKind
from manager.store.transaction import Change, Commit


class CommitHistory:
    """Commits after the log index `start`, the newest last; `index` is that of the last one."""

    def __init__(self, start: int, bound: int = limits.feed_commits_kept) -> None:
        self.start = self.index = start
        self._bound = bound
        self._changes_left = limits.feed_changes_kept
        self._commits: deque[Commit] = deque()

    def add(self, commit: Commit) -> None:
        """Add the next commit, without the hidden kinds. Forgets the oldest ones if there are too many."""
        self.index = commit.index
        changes = tuple(change for change in commit.changes if change.kind not in HIDDEN_KINDS)
        self._commits.append(Commit(commit.index, commit.at_ns, changes))
        self._changes_left -= len(changes)
        while len(self._commits) > self._bound or (self._changes_left < 0 and len(self._commits) > 1):
            oldest = self._commits.popleft()
            self.start = oldest.index
            self._changes_left += len(oldest.changes)

    def after(self, index: int) -> Sequence[Commit] | None:
        """Return the commits after `index`; None if some of them are forgotten."""
        if index < self.start:
            return None
        newer = list[Commit]()
        for commit in reversed(self._commits):
            if commit.index <= index:
                break
            newer.append(commit)
        return newer[::-1]

    def index_before(self, at_ns: int) -> int:
        """Return the index after which the commits since a time follow, as far as they are not forgotten."""
        for commit in reversed(self._commits):
            if commit.at_ns < at_ns:
                return commit.index
        return self.start


def merged(commits: Sequence[Commit]) -> Commit:
    """Return the commits as one, with one change of each object. There must be at least one."""
    if len(commits) == 1:
        return commits[0]
    changes = dict[tuple[ObjectKind, str], Change]()
    for commit in commits:
        for change in commit.changes:
            place = change.kind, change.id
            first = changes.get(place, change)
            changes[place] = Change(change.kind, first.before, change.after)
    left = (change for change in changes.values() if change.before is not None or change.after is not None)
    return Commit(commits[-1].index, commits[-1].at_ns, tuple(left))

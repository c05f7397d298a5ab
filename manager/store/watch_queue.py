"""The queue between the store and one watcher: all commits in order, or `Lagged` if some were dropped."""

from collections import deque

from covey import errors

from .transaction import Commit

WATCH_QUEUE_COMMITS_MAX = 4096


class Lagged(errors.Unavailable):
    """A watcher fell so far behind that commits were dropped: read the store again, and watch again."""


class WatchQueue:
    """The commits that a watcher has not taken yet; bounded, so that a slow watcher cannot use up the memory."""

    def __init__(self, bound: int = WATCH_QUEUE_COMMITS_MAX) -> None:
        self._bound = bound
        self._commits: deque[Commit] = deque()
        self._end: errors.CoveyError | None = None
        self._ended = False

    def offer(self, commit: Commit) -> None:
        """Add a commit; if the queue is full, end the watch with `Lagged`."""
        if self._ended:
            return
        if len(self._commits) >= self._bound:
            self._commits.clear()
            self.end(
                Lagged(
                    f"more than {self._bound} commits were not read in time, up to index {commit.index}; "
                    "read the store again, then watch"
                )
            )
        else:
            self._commits.append(commit)

    def end(self, error: errors.CoveyError | None = None) -> None:
        """End the queue after what it holds, and say why. Only the first call counts."""
        if not self._ended:
            self._ended, self._end = True, error

    def take(self) -> list[Commit] | None:
        """Take all commits, perhaps none yet; None at the end. Raises the reason if it ended with one."""
        commits = list(self._commits)
        self._commits.clear()
        if commits or not self._ended:
            return commits
        if self._end is not None:
            raise self._end
        return None

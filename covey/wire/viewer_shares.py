"""Keeps viewers from using up the calls that operators and managers need."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from covey import limits
from covey.errors import ResourceExhausted


class ViewerShares:
    """Counts the calls that viewers have in progress. Each has a share of `total`, and all together a larger one.

    `where` names what serves them, as in `on this node`.
    """

    def __init__(self, total: int, where: str) -> None:
        self._of_one = total * limits.viewer_share_percent // 100
        self._of_all = total * limits.viewers_share_percent // 100
        self._where = where
        self._calls = Counter[str]()

    @contextmanager
    def take(self, viewer: str) -> Iterator[None]:
        """Count a call while the block runs, or raise `ResourceExhausted`. Without a `viewer`, nothing is counted."""
        if not viewer:
            yield
            return
        if self._calls[viewer] >= self._of_one:
            raise ResourceExhausted(
                f"this viewer has {self._of_one} requests in progress {self._where}, which is "
                "the limit for one; close some of them"
            )
        if self._calls.total() >= self._of_all:
            raise ResourceExhausted(
                f"viewers have {self._of_all} requests in progress {self._where}, and the rest is kept for "
                "operators; close some of them, or revoke the certificate of a program that leaves them open"
            )
        self._calls[viewer] += 1
        try:
            yield
        finally:
            self._calls[viewer] -= 1
            if not self._calls[viewer]:
                del self._calls[viewer]

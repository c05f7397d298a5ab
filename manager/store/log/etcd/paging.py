"""How many entries to read at once, and how long to wait for them. Pure.

etcd limits an answer by its number of keys, and cannot tell how large values are without sending them. So the size of a
page follows from the values of the one before.
"""

from collections.abc import Sequence

from msgspec import Struct

from covey import limits

ETCD_PAGE_KEYS_MAX = 128
ETCD_PAGE_BYTES = 1024 * 1024
ETCD_PAGE_TIMEOUT_S_MAX = 32.0


class Page(Struct, frozen=True):
    """The next request for entries."""

    keys: int = 1
    timeout_s: float = limits.etcd_request_timeout_s

    def after_answer(self, sizes: Sequence[int]) -> "Page":
        """Give the page that follows values of these sizes."""
        fitting = ETCD_PAGE_BYTES // max(1, *sizes)
        return Page(max(1, min(fitting, 2 * self.keys, ETCD_PAGE_KEYS_MAX)), self.timeout_s)

    def after_timeout(self) -> "Page":
        """Give the page to try when this one did not arrive: a single key, and then more and more time for it."""
        if self.keys > 1:
            return Page(1, self.timeout_s)
        return Page(1, min(2 * self.timeout_s, ETCD_PAGE_TIMEOUT_S_MAX))

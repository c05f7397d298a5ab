"""The leases of one-off tasks: how long the leader has not heard from their callers.

Only that a task has a lease is stored. So renewals write nothing to the log, clocks of two hosts are never compared, and
a new leader restarts the count.
"""

from collections.abc import Iterable

from covey import limits


class Leases:
    """Counts the silence of each caller in steps, so that a stall of this process is not held against anybody."""

    def __init__(self) -> None:
        self._silent_ms: dict[str, int] = {}  # by service

    def renew(self, service_id: str) -> None:
        """Note that a caller lives."""
        self._silent_ms.pop(service_id, None)

    def advance(self, leased: Iterable[str], step_ms: int) -> None:
        """Let time pass for the services that have leases, and forget all others."""
        self._silent_ms = {id: self._silent_ms.get(id, 0) + step_ms for id in leased}

    def expired(self) -> list[str]:
        """List the services whose leases have ended."""
        return [id for id, ms in self._silent_ms.items() if ms > limits.one_off_lease_ms]

"""The interface of the log behind the store: order, durability, and snapshots."""

from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Protocol

from msgspec import Struct


class CommittedRecord(Struct, frozen=True, gc=False):
    """A durable entry and its index."""

    index: int
    data: bytes


class Snapshot(Struct, frozen=True):
    """A snapshot of the state after the entry `index`. Chunks can be read once."""

    index: int
    chunks: Iterable[bytes]


class LeaderStatus(Struct, frozen=True):
    """Who leads, as far as this manager knows.

    `leader` is the leader's node id and `address` its control address; both are empty if no leader is known. `leads`:
    this manager is the leader, and may decide once it has applied everything up to `ready_index`. `term` rises with
    every new leader. `problem` is why no leader is known, if the log can tell.
    """

    term: int = 0
    leader: str = ""
    address: str = ""
    leads: bool = False
    ready_index: int = 0
    problem: str = ""


class Log(Protocol):
    """An ordered, durable list of entries, each seen by every reader at the same index, on every manager.

    Indexes rise, but not always by one: a log may have entries of its own in between. Only the leader appends. A log
    is made by opening it, and must be closed.
    """

    @property
    def leader_status(self) -> LeaderStatus:
        """Who leads now."""
        ...

    async def leader_status_after(self, known: LeaderStatus) -> LeaderStatus:
        """Wait until the leader is no longer as `known`, and give it. Raises why the log stopped, if it has."""
        ...

    async def confirm(self) -> int:
        """Give an index that covers everything acknowledged anywhere before this call.

        A read after applying it is linearizable. Raises `Unavailable` if there is no leader, or no majority answers.
        """
        ...

    @property
    def last_index(self) -> int:
        """The index of the last durable entry, 0 before the first."""
        ...

    async def append(self, batch: Sequence[bytes]) -> None:
        """Make entries durable, in this order and next to each other.

        Many calls may be in flight; they become durable in their order. Returns once the batch would survive the loss of
        any minority of managers (`records` may give it before or after). Raises `NotLeader` or `ResourceExhausted` if
        nothing was written. Raises `Unavailable` if that is unknown: this manager stopped leading meanwhile, or the log
        failed (`LogFailed`), and then every later append fails, too.
        """
        ...

    def records(self, after: int) -> AsyncIterator[Sequence[CommittedRecord] | Snapshot]:
        """Give every committed entry after index `after`, in order, and wait for more.

        A manager that was away for long gets a whole snapshot in between, which replaces everything.

        Ends when the log is closed; raises `LogFailed` if it has failed, and `Corrupt` if entries are damaged, or were
        compacted away. One reader at a time.
        """
        ...

    async def save_snapshot(self, index: int, chunks: Iterable[bytes]) -> None:
        """Make a snapshot durable. `chunks` is consumed in another thread. Raises `ResourceExhausted`."""
        ...

    async def newest_snapshot(self) -> Snapshot | None:
        """Find the newest snapshot whose checksum is right; a corrupt one is logged and skipped."""
        ...

    async def compact(self, kept: int) -> None:
        """Delete old snapshots, and entries that no kept snapshot needs, but never the last `kept` entries.

        Everything after the oldest kept snapshot stays, so that a manager can start from any of them.
        """
        ...

    async def close(self) -> None:
        """Finish pending writes, and close the files."""
        ...

"""What a running member needs: a disk, and a transport to the other members."""

from collections.abc import AsyncIterable, Collection, Iterable, Sequence
from typing import Protocol

from msgspec import Struct

from covey import errors

from .entry import HardState, Member, PersistentState, RaftEntry, SnapshotMark
from .messages import AnyMessage, InstallSnapshot
from .pace import RaftPace


class Removed(errors.FailedPrecondition):
    """This member was removed from the group, for good: under this id it can never come back."""


class SavedSnapshot(Struct, frozen=True):
    """An intact snapshot on disk; chunks are read (and decrypted) as they are consumed, in another thread."""

    mark: SnapshotMark
    chunks: Iterable[bytes]


class RaftDisk(Protocol):
    """Where a member stores its id, hard state, log and snapshots. Made by opening it; must be closed.

    After `LogFailed` (fsync failed, or it is unknown what was written) every write fails: the member stops.
    """

    async def load(self) -> PersistentState:
        """Read everything. A disk that never held a log gets a random id."""
        ...

    async def write(self, hard_state: HardState | None, entries: Sequence[RaftEntry]) -> None:
        """Make both durable in one transaction; entries at and after the first one's index are replaced.

        Raises `ResourceExhausted` if there is no room (nothing was written then), `LogFailed`.
        """
        ...

    async def save_snapshot(self, mark: SnapshotMark, chunks: Iterable[bytes]) -> None:
        """Make a snapshot of our own durable, beside the writes. Raises `ResourceExhausted`."""
        ...

    async def newest_snapshot(self) -> SavedSnapshot | None:
        """Find the newest intact snapshot; a corrupt one is logged, renamed, and skipped."""
        ...

    async def stage_snapshot(self, mark: SnapshotMark, chunks: AsyncIterable[bytes]) -> None:
        """Write a snapshot as it arrives from the leader, durable but not yet in use; a later one replaces it."""
        ...

    async def install_snapshot(self, mark: SnapshotMark, hard_state: HardState | None) -> None:
        """Make the staged snapshot the newest, and empty the log. After a crash all of that is done, or nothing."""
        ...

    async def compact(self, through: int) -> None:
        """Delete entries up to `through`, and old snapshots; never an entry that the oldest kept snapshot needs."""
        ...

    async def close(self) -> None:
        """Finish pending writes, and close the files."""
        ...


class Inbox(Protocol):
    """Who gets what a transport receives."""

    @property
    def pace(self) -> RaftPace:
        """Takes the round trips that the transport measures, and says how long peers may be silent."""
        ...

    def receive(self, message: AnyMessage) -> None:
        """Handle a message from a peer."""
        ...

    def connection_lost(self, peer: int) -> None:
        """Note that the connection to a peer broke. It may be dead, but need not be."""
        ...

    def removed(self, reason: str) -> None:
        """Note that this member was removed from the group, as a peer says."""
        ...

    async def stage(self, install: InstallSnapshot, chunks: AsyncIterable[bytes]) -> None:
        """Store a snapshot that a leader sends; once it is staged, handle the message like any other.

        Raises `Unavailable` while another one is arriving, `ResourceExhausted` if the disk is full.
        """
        ...


class Transport(Protocol):
    """Sends messages to the other members. They may be lost, repeated and reordered, but never changed."""

    def start(self, own: Member, inbox: Inbox) -> None:
        """Begin to deliver."""
        ...

    def set_peers(self, members: Sequence[Member], removed: Collection[int] = ()) -> None:
        """Set who the others are, and their addresses; connections to former members end.

        A member in `removed` that connects is told that it was removed.
        """
        ...

    def send(self, messages: Sequence[AnyMessage]) -> None:
        """Send, or drop messages for members without a connection; never waits."""
        ...

    async def send_snapshot(self, to: int, term: int, snapshot: SavedSnapshot) -> None:
        """Send a snapshot, apart from the messages; raises `Unavailable` if it did not arrive completely."""
        ...

    async def close(self) -> None:
        """End all connections."""
        ...

"""The keys in etcd, and the form of their values. Pure."""

from collections.abc import Iterator, Sequence

import msgspec
from msgspec import Struct

from covey.errors import Corrupt

from ..log import CommittedRecord

ETCD_VALUE_BYTES_MAX = 1024 * 1024 - 4096  # per key; a longer entry is stored in several keys

FORMAT = 1
BEGINS, ENDS = 1, 2  # the flags of a part; a part with both is a whole entry


class EtcdFormat(Struct, frozen=True):
    """The format of what is stored below a cluster's prefix, and the key that reads it."""

    format: int
    cluster_id: str
    key: bytes


class LogHead(Struct, frozen=True, array_like=True):
    """The end of the log: the last key, the last complete record, and the term in which they were written."""

    index: int = 0
    record: int = 0
    term: int = 0


class ManagerAddress(Struct, frozen=True):
    """A manager's node id and address, as stored when it registers and when it leads."""

    node_id: str
    address: str


class SnapshotMarker(Struct, frozen=True):
    """Says that a snapshot is complete, and how many chunks it has."""

    term: int
    chunks: int


class EntryPart(Struct, frozen=True):
    """The part of an entry that one key holds."""

    flags: int
    data: bytes


class EtcdKeys:
    """The names of one cluster's keys."""

    def __init__(self, prefix: str, cluster_id: str) -> None:
        self.root = f"{prefix.rstrip('/')}/{cluster_id}/".encode()
        self.cluster_id = cluster_id
        self.format = self.root + b"format"
        self.head = self.root + b"head"
        self.entries = self.root + b"entry/"
        self.snapshots = self.root + b"snapshots/"
        self.chunks = self.root + b"snapshot/"
        self.who = self.root + b"who/"
        self.leader = self.who + b"leader"
        self.managers = self.who + b"managers/"
        self.alive = self.who + b"alive/"
        self.access = self.root + b"access"
        self.answers = self.root + b"access/"

    def entry(self, index: int) -> bytes:
        """The key of an entry. As bytes the keys are in the order of the indexes."""
        return self.entries + b"%020d" % index

    def snapshot(self, index: int) -> bytes:
        """The key of a snapshot's marker."""
        return self.snapshots + b"%020d" % index

    def group(self, index: int, term: int) -> bytes:
        """The prefix of the chunks of one attempt to write a snapshot."""
        return self.chunks + b"%020d/%020d/" % (index, term)

    def chunk(self, index: int, term: int, number: int) -> bytes:
        """The key of a snapshot's chunk."""
        return self.group(index, term) + b"%06d" % number

    def manager(self, node_id: str) -> bytes:
        """The key of a manager's address. It stays when the manager stops, so that agents find it again."""
        return self.managers + node_id.encode()

    def alive_key(self, node_id: str) -> bytes:
        """The key that exists while a manager is alive."""
        return self.alive + node_id.encode()

    def probe(self, node_id: str) -> bytes:
        """The key that a node writes to find out whether two endpoints belong to one etcd."""
        return self.root + b"probe/" + node_id.encode()

    def context(self, key: bytes) -> bytes:
        """What an encrypted value is bound to: cluster and key, without the prefix, so that everything can be moved."""
        return self.cluster_id.encode() + b"/" + key.removeprefix(self.root)


def index_of(key: bytes) -> int:
    """Give the index at the end of an entry's or a marker's key."""
    return int(key.rpartition(b"/")[2])


def after(prefix: bytes) -> bytes:
    """Give the end of the range of all keys that begin with `prefix`, which ends in a slash."""
    return prefix[:-1] + bytes((prefix[-1] + 1,))


def encode(value: Struct) -> bytes:
    """Give the bytes of a small value."""
    return msgspec.msgpack.encode(value)


def head(data: bytes | None, where: bytes) -> LogHead:
    """Decode the head; there is none before the first entry."""
    if data is None:
        return LogHead()
    try:
        return msgspec.msgpack.decode(data, type=LogHead)
    except msgspec.DecodeError as error:
        raise damaged(where, error) from error


def manager_address(data: bytes, where: bytes) -> ManagerAddress:
    """Decode a value below who/."""
    try:
        return msgspec.msgpack.decode(data, type=ManagerAddress)
    except msgspec.DecodeError as error:
        raise damaged(where, error) from error


def damaged(where: bytes, error: object) -> Corrupt:
    """Make the error for a value in etcd that is damaged or missing."""
    return Corrupt(
        f"the key {where.decode(errors='replace')} in etcd is damaged ({error}); restore a backup of etcd, or one of "
        "Covey with `covey cluster restore`"
    )


def parts(data: bytes, bytes_max: int | None = None) -> Iterator[EntryPart]:
    """Cut an entry into parts that fit one key each."""
    most = bytes_max or ETCD_VALUE_BYTES_MAX
    last = max(0, (len(data) - 1) // most)
    for number in range(last + 1):
        flags = (BEGINS if number == 0 else 0) | (ENDS if number == last else 0)
        yield EntryPart(flags, data[number * most : (number + 1) * most])


class EntryAssembler:
    """Puts the parts of long entries together.

    If a leader died before it wrote the last part, the beginning of another entry follows, or nothing. Such an entry
    was never acknowledged, and every manager skips it.
    """

    def __init__(self) -> None:
        self._begun: list[bytes] | None = None

    def feed(self, index: int, part: EntryPart) -> CommittedRecord | None:
        """Add the next part; give the record if it completes one."""
        if part.flags & BEGINS:
            self._begun = []
        if self._begun is None:
            return None
        self._begun.append(part.data)
        if not part.flags & ENDS:
            return None
        whole, self._begun = b"".join(self._begun), None
        return CommittedRecord(index, whole)

    def feed_all(self, found: Sequence[tuple[int, EntryPart]]) -> list[CommittedRecord]:
        """Add several parts; give the records that they complete."""
        return [record for index, part in found if (record := self.feed(index, part)) is not None]

"""Checks that etcd still has the log that this manager has read, before it reads on, answers a read, or leads."""

from collections.abc import Callable

from covey.errors import LogFailed, Unavailable

from .. import layout
from ..history import Continuity, LogPosition, StoredLog
from ..layout import EtcdKeys
from .etcd_client import EtcdClient, first


class LogMissing(Unavailable):
    """etcd answers, but does not have this cluster's log."""


async def read_stored_log(
    etcd: EtcdClient, keys: EtcdKeys, own_format: bytes, position: LogPosition
) -> StoredLog:
    """Read where the log begins and ends, linearizably and without any entry's value. Raises `LogMissing`."""
    reads = [
        etcd.get(keys.format),
        etcd.get(keys.head),
        etcd.get(keys.entries, layout.after(keys.entries), limit=1, keys_only=True),
    ]
    answer = await etcd.read(etcd.begins_with(keys.entry(position.index), position.nonce), reads)
    stored_format, end, oldest = (first(kvs) for kvs in answer.found)
    if stored_format is None or stored_format.value != own_format or (end is None and position.index):
        raise LogMissing(
            f"etcd at {etcd.endpoint} no longer has the cluster's state below {keys.root.decode()}: it was deleted or "
            "replaced. The only copy may be in this manager's memory, so do not restart it. Run "
            "`covey cluster backup --stale FILE` here, and then restore that backup"
        )
    head = layout.head(None if end is None else end.value, keys.head)
    begins = head.index + 1 if oldest is None else layout.index_of(oldest.key)
    return StoredLog(answer.revision, head, begins, answer.succeeded)


class LogGuard:
    """What this manager knows of the log: the `position` of its reader, and the `last` record that it has heard of.

    `on_diverged` is called when etcd turns out to have another log. The state in memory is then useless, so from then
    on every check raises `failure`.
    """

    def __init__(
        self, etcd: EtcdClient, keys: EtcdKeys, own_format: bytes, last: int, on_diverged: Callable[[], None]
    ) -> None:
        self._etcd, self._keys = etcd, keys
        self._on_diverged = on_diverged
        self.format = own_format
        self.position = LogPosition()
        self.last = last
        self.failure: LogFailed | None = None

    async def check(self) -> StoredLog:
        """Read where the log ends. Raises `LogMissing`, and `LogFailed` if it is another one."""
        position, known = self.position, self.last
        stored = await read_stored_log(self._etcd, self._keys, self.format, position)
        if self.failure is None and stored.continuity(position, known) is Continuity.DIVERGED:
            self.failure = LogFailed(
                f"the log in etcd lacks changes that this manager has seen (up to index {max(position.index, known)}): "
                "etcd was restored from a backup. This manager restarts, and reads the state that is there"
            )
            self._on_diverged()
        if self.failure is not None:
            raise self.failure
        self.note(stored.head.record)
        return stored

    def note(self, record: int) -> None:
        """Remember that the log has a record."""
        self.last = max(self.last, record)

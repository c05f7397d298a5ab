"""Leader election with a lease in etcd. A manager registers under its lease and, if nobody leads, becomes the leader.

What a manager knows of the others is valid only as long as its lease. If etcd does not answer for that long, the
manager knows no leader, and does not lead itself.
"""

import asyncio
import logging
import time
from collections.abc import Callable
from typing import Any, Protocol

from msgspec import Struct

from covey import limits
from covey.errors import CoveyError, FailedPrecondition
from covey.io.waiting import cancel_and_wait
from covey.statemachine.backoff import Backoff

from .. import layout
from ..failures import Compacted
from ..layout import EtcdKeys, LogHead, ManagerAddress
from .etcd_client import ETCD_RETRY_MS_MAX, ETCD_RETRY_MS_MIN, EtcdClient, EtcdStream, first, watch_range
from .log_guard import LogGuard, LogMissing

ETCD_LEASE_MARGIN_MS = 500  # the holder stops leading this long before etcd could end its lease
ETCD_KEEPALIVE_MS = 200  # below `FORWARD_SILENCE_MS`, after which a follower forwards no requests
ETCD_LOG_CHECK_S = 1.0

log = logging.getLogger(__name__)


class WonTerm(Struct, frozen=True):
    """A term in which this manager leads. `term` is the revision at which it began, `head` the end of the log then."""

    term: int
    head: LogHead


class ManagerKey(Struct, frozen=True):
    """The present state of a key below who/: its value, None once it is deleted; the revisions; its lease."""

    value: ManagerAddress | None
    created: int
    changed: int
    lease: int


_UNKNOWN = ManagerKey(None, 0, 0, 0)


class ElectionListener(Protocol):
    """Gets told at once when this manager's role, or the leader, changes."""

    def on_started_leading(self, won: WonTerm) -> None:
        """This manager leads from now on."""
        ...

    def on_stopped_leading(self) -> None:
        """This manager no longer leads."""
        ...

    def on_change(self) -> None:
        """The leader, or what this manager knows of it, may have changed."""
        ...


class LeaderElector:
    """Registers this manager, campaigns, and knows who leads."""

    def __init__(
        self,
        etcd: EtcdClient,
        keys: EtcdKeys,
        own: ManagerAddress,
        guard: LogGuard,
        listener: ElectionListener,
    ) -> None:
        self._etcd = etcd
        self._keys = keys
        self._own = own
        self._guard = guard
        self._listener = listener
        self._manager_keys: dict[bytes, ManagerKey] = {}
        self._lease = 0
        self._lease_until_s = 0.0
        self._answered_at_s: float | None = None
        self._won: WonTerm | None = None
        self._term = 0
        self._eligible = True
        self._behind = ""
        self._campaigning = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        self._logged: dict[str, str] = {}

    # --- what is known ---

    @property
    def lease_valid(self) -> bool:
        """Whether this manager's lease is valid, by its own clock."""
        return time.monotonic() < self._lease_until_s

    @property
    def leading(self) -> WonTerm | None:
        """The term in which this manager leads; None if it does not."""
        return self._won if self.lease_valid else None

    @property
    def leader(self) -> ManagerAddress | None:
        """The leader, if it is another manager; None if there is none, or it is unknown."""
        holder = self._manager_keys.get(self._keys.leader)
        is_other = holder is not None and holder.lease != self._lease
        return holder.value if holder is not None and is_other and self.lease_valid else None

    @property
    def term(self) -> int:
        """The term of the last leader known."""
        return self._term

    @property
    def managers(self) -> dict[str, str]:
        """The addresses of all managers there ever were, by node id."""
        return self._addresses_below(self._keys.managers)

    @property
    def live_managers(self) -> dict[str, str]:
        """The addresses of the managers that are alive, by node id."""
        return self._addresses_below(self._keys.alive) if self.lease_valid else {}

    def _addresses_below(self, prefix: bytes) -> dict[str, str]:
        found = [
            manager_key.value for key, manager_key in self._manager_keys.items() if key.startswith(prefix)
        ]
        return {who.node_id: who.address for who in found if who is not None}

    @property
    def silent_ms(self) -> int:
        """How long ago etcd last answered; -1: never."""
        return -1 if self._answered_at_s is None else round((time.monotonic() - self._answered_at_s) * 1000)

    @property
    def problem(self) -> str:
        """What keeps this manager from leading or from knowing the leader: etcd's last error, as a rule."""
        return next(reversed(self._logged.values()), self._behind)

    def lease_left_s(self) -> float:
        """How long the lease is still valid, if etcd does not answer again."""
        return self._lease_until_s - time.monotonic()

    # --- starting and stopping ---

    def start(self) -> None:
        """Start."""
        for name, run in (
            ("lease", self._keep_lease),
            ("who", self._watch_managers),
            ("campaign", self._campaign),
            ("log", self._keep_checking),
        ):
            self._tasks.append(
                asyncio.create_task(_run_forever(name, run, self._log_once), name=f"covey-etcd-{name}")
            )

    async def close(self) -> None:
        """Stop, and revoke the lease, so that another manager can lead at once."""
        await cancel_and_wait(*self._tasks)
        await self._revoke_lease()

    def set_eligible(self, eligible: bool) -> None:
        """Set whether this manager may lead. If it may not, it stops leading."""
        if eligible and not self._eligible:
            self._campaigning.set()
        self._eligible = eligible
        if not eligible:
            self.resign()

    def set_behind(self, reason: str) -> None:
        """Do not campaign while there is a reason why this manager lacks entries: it would lead without serving."""
        self._behind = reason
        self._campaigning.set()
        self._listener.on_change()

    def resign(self) -> None:
        """Stop leading in this term: a write has shown that another manager leads, or may."""
        if self._won is not None:
            self._stop_leading()
            self._end_lease()

    # --- the lease ---

    async def _keep_lease(self) -> None:
        rpc = self._etcd.rpc
        sent_s = time.monotonic()
        granted = await self._etcd.call(
            "Lease", "LeaseGrant", rpc.LeaseGrantRequest(TTL=limits.etcd_lease_ttl_s)
        )
        self._lease = granted.ID
        try:
            value = layout.encode(self._own)
            named = self._etcd.put(self._keys.manager(self._own.node_id), value)
            alive = self._etcd.put(self._keys.alive_key(self._own.node_id), value, self._lease)
            if not (await self._etcd.txn([self._log_exists()], [named, alive])).succeeded:
                await self._guard.check()  # raises why
                return
            self._extend_lease(sent_s, granted.TTL)
            self._campaigning.set()
            await self._renew(self._lease)
            log.warning("the lease in etcd has expired; requesting another one")
        finally:
            self._lease_until_s = 0.0
            self._stop_leading()
            await self._revoke_lease()

    def _log_exists(self) -> Any:
        """Compare: the log has not been deleted. Otherwise nothing is written, so that a backup can be restored there."""
        return self._etcd.holds(self._keys.format, self._guard.format)

    def _end_lease(self) -> None:
        """Have the lease revoked soon, and with it the leader's key, which is bound to it."""
        self._lease_until_s = 0.0

    async def _renew(self, lease: int) -> None:
        """Renew a lease until it expires or is ended."""
        stream: EtcdStream | None = None
        request = self._etcd.rpc.LeaseKeepAliveRequest(ID=lease)
        try:
            while (left_s := self.lease_left_s()) > 0:
                sent_s = time.monotonic()
                try:
                    stream = stream or await self._etcd.stream("Lease", "LeaseKeepAlive")
                    await stream.ask(request)
                    answer = await stream.answer(min(left_s, limits.etcd_request_timeout_s / 2))
                except CoveyError as error:
                    self._log_once("lease", error)
                    if stream is not None:
                        stream.cancel()
                    stream = None
                    await asyncio.sleep(ETCD_RETRY_MS_MIN / 1000)
                    continue
                if answer.TTL <= 0 or not self.lease_valid:  # ended while the answer was on its way
                    return
                self._extend_lease(sent_s, answer.TTL)
                await asyncio.sleep(ETCD_KEEPALIVE_MS / 1000)
        finally:
            if stream is not None:
                stream.cancel()

    def _extend_lease(self, sent_s: float, ttl_s: int) -> None:
        """Extend the lease after an answer: it is valid for `ttl_s` from when the request was sent."""
        if time.monotonic() > sent_s + ttl_s:
            return
        self._answered_at_s = sent_s
        was = self.lease_valid
        self._lease_until_s = sent_s + ttl_s - ETCD_LEASE_MARGIN_MS / 1000
        if self._logged.pop("lease", None) or not was:
            self._listener.on_change()

    async def _revoke_lease(self) -> None:
        lease, self._lease = self._lease, 0
        if not lease:
            return
        try:
            await self._etcd.call("Lease", "LeaseRevoke", self._etcd.rpc.LeaseRevokeRequest(ID=lease))
        except CoveyError as error:
            log.debug("the lease was not revoked, and expires by itself: %s", error)

    async def _keep_checking(self) -> None:
        """Give up the lease if the log cannot be used: etcd renews leases for anybody, also after a refused login."""
        while True:
            await asyncio.sleep(ETCD_LOG_CHECK_S)
            try:
                await self._guard.check()
            except (FailedPrecondition, LogMissing):
                self._end_lease()
                self._stop_leading()
                raise
            if self._logged.pop("log", None):
                self._listener.on_change()

    # --- the managers ---

    async def _watch_managers(self) -> None:
        keys, rpc = self._keys, self._etcd.rpc
        end = layout.after(keys.who)
        while True:
            before = dict(self._manager_keys)
            found = await self._etcd.range(rpc.RangeRequest(key=keys.who, range_end=end))
            self._logged.pop("who", None)
            # The answer is newer than all that was known before, also if a restore has lowered etcd's revisions.
            for key, known in before.items():
                if self._manager_keys[key] is known:
                    self._manager_keys[key] = _UNKNOWN
            present = {kv.key for kv in found.kvs}
            for key in [key for key in self._manager_keys if key not in present]:
                self._update_key(key, ManagerKey(None, 0, found.header.revision, 0))
            for kv in found.kvs:
                self._update_key(kv.key, _manager_key(kv))
            self._check_leader()
            try:
                async for events in watch_range(
                    self._etcd, keys.who, end, found.header.revision + 1, deletions=True
                ):
                    for event in events:
                        gone = event.type == rpc.Event.DELETE
                        now = (
                            ManagerKey(None, 0, event.kv.mod_revision, 0) if gone else _manager_key(event.kv)
                        )
                        self._update_key(event.kv.key, now)
                    self._check_leader()
            except Compacted:
                continue

    def _update_key(self, key: bytes, manager_key: ManagerKey) -> None:
        known = self._manager_keys.get(key)
        if known is None or manager_key.changed >= known.changed:
            self._manager_keys[key] = manager_key

    def _check_leader(self) -> None:
        holder = self._manager_keys.get(self._keys.leader)
        held = holder is not None and holder.value is not None
        if holder is not None and held:
            self._term = holder.created
        if self._won is not None and (holder is None or holder.created != self._won.term):
            self._stop_leading()
        if not held or (holder is not None and holder.lease == self._lease):
            self._campaigning.set()
        self._listener.on_change()

    # --- leading ---

    async def _campaign(self) -> None:
        """Become the leader whenever there is none."""
        while True:
            await self._campaigning.wait()
            self._campaigning.clear()
            holder = self._manager_keys.get(self._keys.leader)
            if not self.lease_valid or self._won is not None or not self._lease:
                continue
            if holder is None or holder.value is None:
                if self._eligible and not self._behind:
                    await self._try_to_lead(self._lease)
            elif holder.lease == self._lease:
                head = (await self._guard.check()).head
                if self._manager_keys.get(self._keys.leader) == holder:
                    self._start_leading(WonTerm(holder.created, head), holder.lease)
            self._logged.pop("campaign", None)

    async def _try_to_lead(self, lease: int) -> None:
        """Create the leader's key, unless another manager has. The campaign goes on from what the key is then."""
        etcd, keys = self._etcd, self._keys
        put = etcd.put(keys.leader, layout.encode(self._own), lease)
        get = etcd.get(keys.leader)
        answer = await etcd.txn([etcd.created_at(keys.leader, 0), self._log_exists()], [put, get], [get])
        if (kv := first(answer.found[0])) is None:
            await self._guard.check()  # raises why
            self._campaigning.set()
        else:
            self._update_key(keys.leader, _manager_key(kv))
            self._check_leader()

    def _start_leading(self, won: WonTerm, lease: int) -> None:
        if lease != self._lease or not self.lease_valid:
            return  # the lease has expired meanwhile
        if not self._eligible:
            self._end_lease()  # else nobody could lead for as long as this manager lives
            return
        self._won = won
        self._term = won.term
        self._listener.on_started_leading(won)
        self._listener.on_change()

    def _stop_leading(self) -> None:
        if self._won is not None:
            self._won = None
            self._listener.on_stopped_leading()
        self._listener.on_change()

    def _log_once(self, what: str, error: CoveyError) -> None:
        """Log an error, but not the same one again and again."""
        if self._logged.get(what) != str(error):
            self._logged.pop(what, None)  # the newest comes last
            self._logged[what] = str(error)
            log.warning("%s", error)
            self._listener.on_change()
        self._campaigning.set()


def _manager_key(kv: Any) -> ManagerKey:
    who = layout.manager_address(kv.value, kv.key)
    return ManagerKey(who, kv.create_revision, kv.mod_revision, kv.lease)


async def _run_forever(
    what: str, run: Callable[[], Any], log_once: Callable[[str, CoveyError], None]
) -> None:
    """Run a task forever, and start it again after errors."""
    backoff_ms = Backoff(ETCD_RETRY_MS_MIN, ETCD_RETRY_MS_MAX)
    while True:
        began_s = time.monotonic()
        try:
            await run()
        except CoveyError as error:
            log_once(what, error)
        except Exception:  # without this task the manager would go on, but never lead again
            log.exception("the task %r of the log in etcd failed unexpectedly; starting it again", what)
        if time.monotonic() - began_s > limits.etcd_lease_ttl_s:
            backoff_ms.reset()
        await asyncio.sleep(backoff_ms.take() / 1000)

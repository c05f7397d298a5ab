"""Endpoints and credentials that all managers are to use: checking them, and passing them on through etcd itself.

`covey cluster set-store` stores them, encrypted, at the key `access`. Each manager looks there now and then, also one
that was down at the time, and answers at `access/NODE`.
"""

import asyncio
import secrets
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any

from msgspec.structs import replace

from covey import limits
from covey.errors import CoveyError, FailedPrecondition
from covey.model.cluster import store_access
from covey.model.cluster.store_access import StoreAccess

from .. import layout
from ..history import LogPosition, StoredLog
from ..layout import EntryPart, EtcdKeys, ManagerAddress
from ..value_cipher import ValueCipher
from .etcd_client import EtcdClient, first
from .log_guard import read_stored_log


@asynccontextmanager
async def open_shared_access(access: StoreAccess, cluster_id: str) -> AsyncIterator["SharedAccess"]:
    """Connect to an etcd for a while, without taking part as a manager."""
    etcd = EtcdClient(access)
    try:
        yield SharedAccess(etcd, cluster_id)
    finally:
        await etcd.close()


async def require_unused(access: StoreAccess, cluster_id: str) -> None:
    """Refuse an etcd that has keys of this cluster: a restored state must not be mixed with them."""
    async with open_shared_access(access, cluster_id) as shared:
        if await shared.has_keys():
            root = EtcdKeys(access.prefix, cluster_id).root.decode()
            raise FailedPrecondition(
                f"etcd already has keys of this cluster below {root}; use another --store-prefix, or make sure that no "
                f"manager runs, and delete them: etcdctl del --prefix {root}"
            )


async def is_same_etcd(new: StoreAccess, old: StoreAccess, cluster_id: str, node_id: str) -> bool | None:
    """Tell whether what is written through `new` can be read through `old`; None if the state cannot be read there.

    Nothing else tells an etcd from a copy of it, which may even have its cluster id. Raises the reason unless each of
    the new endpoints answers, has this cluster's state, and belongs to the same etcd as the others.
    """
    members = [replace(new, endpoints=(endpoint,)) for endpoint in new.endpoints]
    key, value = EtcdKeys(new.prefix, cluster_id).probe(node_id), secrets.token_bytes(16)

    async def sees(access: StoreAccess) -> bool:
        async with open_shared_access(access, cluster_id) as shared:
            return await shared.holds(key, value)

    async with open_shared_access(members[0], cluster_id) as shared, shared.probing(key, value):
        for member in members[1:]:
            if not await sees(member):
                raise FailedPrecondition(
                    f"{new.endpoints[0]} and {member.endpoints[0]} are not members of the same etcd; leave one out"
                )
        if set(old.endpoints) <= set(new.endpoints):
            return True
        try:
            return await sees(old)
        except CoveyError:
            return None


class SharedAccess:
    """One cluster's keys beside its log, in the etcd that a client reaches."""

    def __init__(self, etcd: EtcdClient, cluster_id: str) -> None:
        self._etcd = etcd
        self._keys = EtcdKeys(etcd.access.prefix, cluster_id)
        self._cipher = ValueCipher(etcd.access.data_key, self._keys)

    # --- what an etcd has ---

    async def has_keys(self) -> bool:
        """Whether there is any key of this cluster."""
        return bool(await self._below(self._keys.root, limit=1, keys_only=True))

    async def holds(self, key: bytes, value: bytes) -> bool:
        """Whether a key has a value. Raises `FailedPrecondition` if this cluster's state is not there."""
        etcd, keys = self._etcd, self._keys
        answer = await etcd.read([etcd.holds(key, value)], [etcd.get(keys.format)])
        if (found := first(answer.found[0])) is None:
            raise FailedPrecondition(
                f"etcd at {etcd.endpoint} has no state of this cluster below {keys.root.decode()}; check the address"
            )
        if found.value != self._cipher.format:
            raise FailedPrecondition(
                f"etcd at {etcd.endpoint} has a state with another key below {keys.root.decode()}, which "
                "`covey cluster restore` has made; check the address, or leave and join the restored cluster"
            )
        return answer.succeeded

    @asynccontextmanager
    async def probing(self, key: bytes, value: bytes) -> AsyncIterator[None]:
        """Store a value for a while, if this cluster's state is there."""
        await self.holds(key, value)
        await self._etcd.txn([], [self._etcd.put(key, value)])
        try:
            yield
        finally:
            await self._etcd.txn([], [self._etcd.delete(key)])

    async def stored_log(self, position: LogPosition) -> StoredLog:
        """Read where the log begins and ends."""
        return await read_stored_log(self._etcd, self._keys, self._cipher.format, position)

    async def registered(self) -> Mapping[str, str]:
        """Give the addresses of the managers that have a lease, by node id."""
        return {who.node_id: who.address for who in map(_manager, await self._below(self._keys.alive))}

    async def renewing(self) -> set[str]:
        """Find the managers that renew their leases, which takes seconds. A fresh copy of an etcd has leases, too."""

        async def left_s(lease: int) -> int:
            request = self._etcd.rpc.LeaseTimeToLiveRequest(ID=lease)
            return int((await self._etcd.call("Lease", "LeaseTimeToLive", request)).TTL)

        before = {kv.lease: await left_s(kv.lease) for kv in await self._below(self._keys.alive)}
        await asyncio.sleep(limits.etcd_lease_ttl_s)
        alive = await self._below(self._keys.alive)
        return {
            _manager(kv).node_id
            for kv in alive
            if await left_s(kv.lease) >= max(before.get(kv.lease, 0) - 1, 1)
        }

    # --- passing an access on ---

    async def publish(self) -> int:
        """Ask all managers to use what this client uses; gives the revision of that request."""
        return await self._put(self._keys.access, store_access.encode(self._etcd.access))

    async def published_at(self) -> int:
        """Give the revision of the last request; 0 if there is none."""
        found = await self._etcd.range(self._etcd.rpc.RangeRequest(key=self._keys.access, keys_only=True))
        return int(found.kvs[0].mod_revision) if found.kvs else 0

    async def published(self) -> StoreAccess | None:
        """Give what all managers are to use."""
        key = self._keys.access
        if (value := await self._etcd.value(key)) is None:
            return None
        return store_access.decode(self._cipher.decrypt(key, value).data, f"the key {key.decode()} in etcd")

    async def answer(self, node_id: str, why_not: str = "") -> None:
        """Say that a manager uses what was published, or why it does not."""
        await self._put(self._keys.answers + node_id.encode(), why_not.encode())

    async def answers(self, since: int) -> dict[str, str]:
        """Give what managers have answered after a revision, by node id."""
        return {
            kv.key.removeprefix(self._keys.answers).decode(): self._cipher.decrypt(
                kv.key, kv.value
            ).data.decode()
            for kv in await self._below(self._keys.answers)
            if kv.mod_revision > since
        }

    async def _put(self, key: bytes, data: bytes) -> int:
        value = self._cipher.encrypt(key, EntryPart(0, data))
        return (await self._etcd.txn([], [self._etcd.put(key, value)])).revision

    async def _below(self, prefix: bytes, *, limit: int = 0, keys_only: bool = False) -> list[Any]:
        get = self._etcd.get(prefix, layout.after(prefix), limit, keys_only=keys_only)
        return list((await self._etcd.read([], [get])).found[0])


def _manager(kv: Any) -> ManagerAddress:
    return layout.manager_address(kv.value, kv.key)

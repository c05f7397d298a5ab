"""An etcd that changes under its managers: restored, emptied, copied, slow, full, with learners or other logins."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from typing import Any

import grpc
import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition, Interrupted, LogFailed, NotLeader, Unavailable
from covey.model.cluster.store_access import Credential, StoreAccess
from manager.store.log.etcd import EtcdLog, layout, open_etcd
from manager.store.log.etcd.failures import NoSpace
from manager.store.log.etcd.io.etcd_client import EtcdClient
from manager.store.log.etcd.io.shared_access import is_same_etcd, open_shared_access, require_unused
from manager.store.log.etcd.layout import EtcdKeys, LogHead, ManagerAddress
from manager.store.log.etcd.value_cipher import ValueCipher
from manager.store.log.log import Snapshot
from tests.support.store.etcd_server import (
    KEY,
    Server,
    copy_of,
    keys_of,
    make_users,
    open_leading,
    run,
    second,
    until_leads,
)
from tests.support.store.log_contract import take
from tests.support.waiting import until

pytestmark = pytest.mark.root

NOWHERE = ("127.0.0.1:1",)
SAVED = ("same-length", "longer", "shorter", "unchanged", "copied")


@pytest.fixture(scope="module")
def copy(server: Server) -> Iterator[Server]:
    """A second etcd, restored from a backup of the first, where each cluster in `SAVED` has one entry."""

    async def fill() -> None:
        for cluster_id in SAVED:
            await write(server.access(), cluster_id, b"saved")

    run(fill())
    with copy_of(server) as copy:
        yield copy


async def write(access: StoreAccess, cluster_id: str, *entries: bytes) -> None:
    log = await open_leading(access, cluster_id)
    await log.append(entries)
    await log.close()


@asynccontextmanager
async def reading(log: EtcdLog) -> AsyncIterator[list[bytes]]:
    """Read a log all the time, as the store does, and close it afterwards."""
    read: list[bytes] = []

    async def follow() -> None:
        with suppress(Unavailable):
            async for news in log.records(0):
                assert not isinstance(news, Snapshot)
                read.extend(record.data for record in news)

    task = asyncio.create_task(follow())
    try:
        yield read
    finally:
        task.cancel()
        await asyncio.wait((task,))
        await log.close()


async def follower(access: StoreAccess, cluster_id: str) -> EtcdLog:
    return await open_etcd(access, cluster_id, node_id="n2", address="n2:2377", eligible=False)


# --- restored ---


@pytest.mark.parametrize(("cluster_id", "count"), [("shorter", 0), ("same-length", 1), ("longer", 6)])
def test_another_history_is_noticed(server: Server, copy: Server, cluster_id: str, count: int) -> None:
    async def test() -> None:
        await write(server.access(), cluster_id, b"lost")
        await write(copy.access(), cluster_id, *[b"new"] * count)
        log = await follower(server.access(), cluster_id)
        async with reading(log) as read:
            await until(lambda: read == [b"saved", b"lost"])
            log.etcd.use(copy.access())
            with pytest.raises(LogFailed, match="etcd was restored"):
                await log.confirm()
            with pytest.raises(LogFailed, match="etcd was restored"):
                await until_leads(log)
            assert read == [b"saved", b"lost"]

    run(test())


def test_a_leader_does_not_write_on_in_a_log_that_was_cut_back(server: Server) -> None:
    """A quick restore leaves it its lease and its key."""

    async def test() -> None:
        log, keys = await open_leading(server.access(), "cut"), EtcdKeys("/covey", "cut")
        await log.append([b"saved"])
        head = await log.etcd.value(keys.head)
        assert head is not None
        await log.append([b"lost"])
        await log.etcd.txn([], [log.etcd.delete(keys.entry(2)), log.etcd.put(keys.head, head)])
        with pytest.raises((NotLeader, LogFailed)):
            await log.append([b"acknowledged at the index of another"])
        with pytest.raises(LogFailed, match="etcd was restored"):
            await log.confirm()
        assert await log.etcd.value(keys.entry(2)) is None
        await log.close()

    run(test())


def test_after_a_restore_that_lost_no_entry_all_goes_on(server: Server, copy: Server) -> None:
    """Only etcd's revisions are lower."""

    async def test() -> None:
        for _ in range(10):
            await write(server.access(), "unchanged")
        log = await follower(server.access(), "unchanged")
        async with reading(log) as read:
            other = await open_leading(server.access(), "unchanged")
            await until(lambda: read and log.leader_status.leader)
            log.etcd.use(copy.access())
            log.elector.set_eligible(True)
            await other.close()
            await until(lambda: _appended(log, b"after"))
            await until(lambda: read[-1] == b"after")

    run(test())


async def _appended(log: EtcdLog, data: bytes) -> bool:
    await log.append([data])
    return True


# --- deleted ---


def test_nothing_is_written_into_a_deleted_log(server: Server) -> None:
    async def test() -> None:
        access, root = server.access(), EtcdKeys("/covey", "deleted").root
        log = await open_leading(access, "deleted")
        async with reading(log) as read:
            await log.append([b"one"])
            await until(lambda: read)
            with pytest.raises(FailedPrecondition, match="etcdctl del --prefix /covey/deleted/"):
                await require_unused(access, "deleted")
            await log.etcd.txn([], [log.etcd.delete(root, layout.after(root))])
            with pytest.raises(NotLeader):
                await log.append([b"two"])
            await until(lambda: "covey cluster backup --stale" in log.leader_status.problem)
            with pytest.raises(Unavailable, match="no longer has the cluster's state"):
                await log.confirm()
            assert not [key for key in await keys_of(access) if key.startswith(root)]
            await require_unused(access, "deleted")
            # A backup is restored in its place, with a new key.
            restored = await open_leading(replace(access, data_key=b"r" * 32), "deleted", "n2")
            await restored.append([b"restored"])
            await restored.close()
            with pytest.raises(Unavailable, match="no longer has the cluster's state"):
                await log.confirm()
            assert (log.leader_status.leads, read) == (False, [b"one"])

    run(test())


# --- slow, or refusing ---


class SlowLink(EtcdClient):
    """No answer of more than 2 MB arrives in time, and no page at all until `pages` is set."""

    def __init__(self, access: StoreAccess) -> None:
        super().__init__(access)
        self.pages = asyncio.Event()

    async def call(self, service: str, method: str, request: Any, timeout_s: float = 2.0) -> Any:
        if method == "Range" and b"/entry/" in request.key:
            await self.pages.wait()
        answer = await super().call(service, method, request, timeout_s)
        if answer.ByteSize() > 2_000_000:
            raise Interrupted("too slow (injected)")
        return answer


def log_through(etcd: EtcdClient, cluster_id: str) -> EtcdLog:
    keys = EtcdKeys("/covey", cluster_id)
    return EtcdLog(etcd, keys, ValueCipher(KEY, keys), ManagerAddress("n2", "n2:2377"), LogHead())


def test_a_manager_on_a_slow_link_reads_all_and_leads_only_then(server: Server) -> None:
    async def test() -> None:
        entries = [b"small"] * 20 + [b"x" * 900_000] * 4
        await write(server.access(), "slow", *entries)
        etcd = SlowLink(server.access())
        log = log_through(etcd, "slow")
        async with reading(log) as read:
            await until(lambda: log.elector.lease_valid and "still reading" in log.leader_status.problem)
            await write(server.access(), "slow", b"by one that can serve")
            etcd.pages.set()
            await until_leads(log)
            assert read == [*entries, b"by one that can serve"]

    run(test())


class Full(EtcdClient):
    """Answers writes as etcd does when its quota is full: the first of them is carried out all the same."""

    room = 1_000

    async def call(self, service: str, method: str, request: Any, timeout_s: float = 2.0) -> Any:
        if method == "LeaseGrant" or (method == "Txn" and any(op.request_put.key for op in request.success)):
            self.room -= 1
            if self.room == 0:
                await super().call(service, method, request, timeout_s)
            if self.room <= 0:
                raise NoSpace("database space exceeded (injected)")
        return await super().call(service, method, request, timeout_s)


def test_the_write_that_fills_the_quota_counts_and_the_reason_is_told(server: Server) -> None:
    async def test() -> None:
        await write(server.access(), "full")
        etcd = Full(server.access())
        log = log_through(etcd, "full")
        await until(lambda: _appended(log, b"first"))
        etcd.room = 1
        await log.append([b"fills it"])
        with pytest.raises(NoSpace):
            await log.append([b"refused"])
        log.elector.resign()
        await until(lambda: "database space exceeded" in log.leader_status.problem)
        etcd.room = 1_000
        assert not (await until_leads(log)).problem
        assert (await take(log, 0, await log.confirm()))[-1].data == b"fills it"
        await log.close()

    run(test())


@asynccontextmanager
async def refusing(code: grpc.StatusCode, text: str) -> AsyncIterator[str]:
    """Run a server that answers every request with one error; gives its address."""

    async def refuse(request: bytes, context: Any) -> None:
        await context.abort(code, text)

    class Handler(grpc.GenericRpcHandler):
        def service(self, details: Any) -> Any:
            return grpc.unary_unary_rpc_method_handler(refuse)

    member = grpc.aio.server(handlers=[Handler()])
    port = member.add_insecure_port("127.0.0.1:0")
    await member.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        await member.stop(None)


@pytest.mark.parametrize("user", ["", "covey"])
def test_a_learner_is_passed_over(server: Server, user: str) -> None:
    """With a user, this is also an etcd whose logins were turned off."""

    async def test() -> None:
        await write(server.access(), f"learner{user}", b"one")
        as_3_6 = grpc.StatusCode.FAILED_PRECONDITION, "etcdserver: rpc not supported for learner"
        async with refusing(*as_3_6) as learner:
            access = replace(server.access(), endpoints=(learner, server.endpoint))
            if user:
                access = replace(access, username=user, password=Credential("", b"any"))
            log = await second(access, f"learner{user}")
            assert await log.confirm() == 1
            await log.close()

    run(test())


def test_a_login_survives_a_switch_of_members_and_logins_turned_on_and_off(copy: Server) -> None:
    async def test() -> None:
        access = replace(copy.access(), username="covey", password=Credential("", b"pass word"))
        etcd = EtcdClient(access)
        asking = asyncio.create_task(etcd.value(b"/covey/none"))
        await asyncio.sleep(0)  # it waits for the answer to its login
        etcd.use(access)
        assert await asking is None
        assert await etcd.value(b"/covey/none") is None
        await make_users(copy.access())
        root = EtcdClient(replace(access, username="root", password=Credential("", b"r")))
        try:
            assert await etcd.value(b"/covey/none") is None
            await _survives_a_wrong_password(access)
        finally:
            await root.call("Auth", "AuthDisable", root.rpc.AuthDisableRequest())
            await root.close()
        assert await etcd.value(b"/covey/none") is None
        await etcd.close()

    run(test())


async def _survives_a_wrong_password(access: StoreAccess) -> None:
    await write(access, "password")
    log = await follower(access, "password")
    async with reading(log) as read:
        await until(lambda: log.elector.lease_valid)
        log.etcd.use(replace(access, username="", password=None))  # that is enough to renew the lease
        await until(lambda: "user name is empty" in log.leader_status.problem and not log.elector.lease_valid)
        log.etcd.use(replace(access, password=Credential("", b"wrong")))
        await until(lambda: "refuses user covey" in log.leader_status.problem)
        log.etcd.use(access)
        await write(access, "password", b"after")
        await until(lambda: read)


# --- other endpoints ---


def test_an_etcd_is_told_from_its_copy(server: Server, copy: Server) -> None:
    async def test() -> None:
        old, gone = server.access(), replace(server.access(), endpoints=NOWHERE)
        alias = replace(old, endpoints=(f"localhost:{server.client}",))
        assert await is_same_etcd(alias, old, "copied", "n1") is True
        assert await is_same_etcd(copy.access(), old, "copied", "n1") is False
        assert await is_same_etcd(copy.access(), gone, "copied", "n1") is None
        before = await keys_of(old)
        for wrong, cluster_id, reason in (
            (replace(old, endpoints=(server.endpoint, copy.endpoint)), "copied", "not members of the same"),
            (old, "another", "has no state of this cluster"),
            (replace(old, data_key=b"x" * 32), "copied", "a state with another key"),
            (replace(old, endpoints=(server.endpoint, *NOWHERE)), "copied", "127.0.0.1:1 does not answer"),
        ):
            with pytest.raises((FailedPrecondition, Unavailable), match=reason):
                await is_same_etcd(wrong, old, cluster_id, "n1")
        assert (await keys_of(old)).keys() <= before.keys()

    run(test())


def test_an_access_is_passed_on_encrypted(server: Server) -> None:
    async def test() -> None:
        access = replace(server.access(), username="covey", password=Credential("", b"s3cret"))
        async with (
            open_shared_access(access, "passed") as one,
            open_shared_access(server.access(), "passed") as other,
        ):
            assert (await other.published_at(), await other.published()) == (0, None)
            await other.answer("n3")
            revision = await one.publish()
            assert (await other.published_at(), await other.published()) == (revision, access)
            await other.answer("n2", "no route")
            assert await one.answers(revision) == {"n2": "no route"}
        assert not [key for key, value in (await keys_of(access)).items() if b"s3cret" in value]

    run(test())

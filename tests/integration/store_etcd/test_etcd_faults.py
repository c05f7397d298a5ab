"""What goes wrong around the log in etcd: etcd itself, entries half written, damage, keys and users."""

import asyncio
import socket
import ssl
from contextlib import suppress
from functools import partial
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
from msgspec.structs import replace

from covey import errors, limits
from covey.errors import FailedPrecondition, NotLeader, Unavailable
from covey.model.cluster.store_access import Credential, StoreAccess
from manager.store.log.etcd import layout as layouts
from manager.store.log.etcd import ping
from manager.store.log.etcd.io.etcd_client import EtcdClient
from manager.store.log.etcd.layout import BEGINS, EntryPart, EtcdKeys, LogHead
from manager.store.log.etcd.value_cipher import ValueCipher
from manager.store.log.log import CommittedRecord, Snapshot
from tests.support.store.etcd_server import (
    KEY,
    Server,
    Tls,
    keys_of,
    make_users,
    open_leading,
    run,
    running,
    second,
    until_leads,
    until_lost,
)
from tests.support.store.log_contract import take
from tests.support.waiting import until

pytestmark = pytest.mark.root


# --- etcd itself ---


def test_a_killed_etcd_comes_back_and_nothing_acknowledged_is_lost() -> None:
    async def test() -> None:
        with running() as server:
            log = await open_leading(server.access())
            acknowledged: list[bytes] = []

            async def write(n: int) -> None:
                data = b"%d" % n
                try:
                    await log.append([data])
                except Unavailable:
                    return
                acknowledged.append(data)

            writing = [asyncio.create_task(write(n)) for n in range(300)]
            await asyncio.sleep(0.05)
            server.kill()
            await asyncio.sleep(0.2)
            await asyncio.to_thread(server.start)
            await asyncio.gather(*writing)
            await until_leads(log)
            await log.append([b"after"])
            acknowledged.append(b"after")
            count = await log.confirm()
            found = [record.data for record in await take(log, 0, count)]
            assert len(found) == len(set(found)), "one was written twice"
            assert [data for data in found if data in set(acknowledged)] == acknowledged
            await log.close()

    run(test())


@pytest.mark.campaign
def test_while_etcd_is_down_there_is_no_leader_and_writes_fail() -> None:
    async def test() -> None:
        with running() as server:
            log = await open_leading(server.access())
            await log.append([b"one"])
            server.kill()
            with pytest.raises(Unavailable, match=r"etcd at .* does not answer"):
                await log.confirm()
            await until_lost(log)
            assert log.leader_status.leader == ""
            with pytest.raises(NotLeader, match="nobody is"):
                await log.append([b"two"])
            await asyncio.to_thread(server.start)
            await until_leads(log)
            await log.append([b"three"])
            assert [record.data for record in await take(log, 0, 2)] == [b"one", b"three"]
            await log.close()

    run(test())


@pytest.mark.campaign
def test_a_write_in_flight_when_etcd_stalled_gets_its_result() -> None:
    async def test() -> None:
        with running() as server:
            log = await open_leading(server.access())
            server.pause()
            writing = asyncio.create_task(log.append([b"stalled"]))
            await asyncio.sleep(limits.etcd_request_timeout_s / 4)
            server.resume()
            await writing
            assert await log.confirm() == 1
            server.pause()
            lost = asyncio.create_task(log.append([b"lost"]))
            with pytest.raises(Unavailable, match="it is not known whether"):
                await lost
            assert not log.leader_status.leads
            server.resume()
            await until_leads(log)
            await log.append([b"after"])
            datas = [record.data for record in await take(log, 0, await log.confirm())]
            assert datas in ([b"stalled", b"after"], [b"stalled", b"lost", b"after"])
            await log.close()

    run(test())


def test_a_reader_continues_after_etcd_was_compacted() -> None:
    async def test() -> None:
        with running() as server:
            access = server.access()
            log = await open_leading(access)
            await log.append([b"one"])
            reader = log.records(0)
            assert [record.data for record in await anext(reader)] == [b"one"]  # type: ignore[union-attr]
            server.pause()  # the watch hears nothing meanwhile
            server.resume()
            etcd = EtcdClient(access)
            await log.append([b"two"])
            await log.append([b"three"])
            revision = (await etcd.range(etcd.rpc.RangeRequest(key=b"x"))).header.revision
            await etcd.call("KV", "Compact", etcd.rpc.CompactionRequest(revision=revision, physical=True))
            server.kill()
            await asyncio.to_thread(server.start)
            found: list[bytes] = []
            while len(found) < 2:
                found += [record.data for record in await anext(reader)]  # type: ignore[union-attr]
            assert found == [b"two", b"three"]
            await reader.aclose()  # type: ignore[attr-defined]
            await etcd.close()
            await log.close()

    run(test())


def test_a_manager_that_was_away_while_all_of_it_was_compacted_is_given_a_snapshot() -> None:
    async def test() -> None:
        with running() as server:
            log = await open_leading(server.access())
            await log.append([b"0"])
            follower = await second(server.access(), "c1")
            reader = follower.records(0)
            assert [record.data for record in await anext(reader)] == [b"0"]  # type: ignore[union-attr]
            # It alone does not reach etcd for a while.
            etcd, connection = follower._etcd, follower._etcd._connection
            assert connection is not None
            etcd._access, etcd._connection = replace(server.access(), endpoints=("127.0.0.1:1",)), None
            await connection.channel.close()
            for n in range(1, 30):
                await log.append([b"%d" % n])
            for count in (10, 20, 30):
                await log.save_snapshot(count, [b"up to %d" % count])
            await log.compact(kept=3)
            own = log._etcd
            revision = (await own.range(own.rpc.RangeRequest(key=b"x"))).header.revision
            await own.call("KV", "Compact", own.rpc.CompactionRequest(revision=revision))
            etcd._access = server.access()
            news: Any = await anext(reader)
            assert isinstance(news, Snapshot)
            assert (news.index, list(news.chunks)) == (30, [b"up to 30"])
            await log.append([b"last"])
            news = await anext(reader)
            assert [record.data for record in news] == [b"last"]
            await reader.aclose()  # type: ignore[attr-defined]
            await follower.close()
            await log.close()

    run(test())


# --- long entries ---


def test_long_entries_and_many_at_once_come_back_whole(server: Server) -> None:
    async def test() -> None:
        log = await open_leading(server.access(), "long")
        long = bytes(range(256)) * (limits.entry_bytes_max // 256)
        batch = [b"a", long, b"", b"b", long[:-1], *(b"%d" % n for n in range(300))]
        await log.append(batch)
        await log.append([b"end"])
        records = await take(log, 0, len(batch) + 1)
        assert [record.data for record in records] == [*batch, b"end"]
        assert await log.confirm() == records[-1].index
        await log.save_snapshot(records[-1].index, [long, long])
        await log.close()
        again = await open_leading(server.access(), "long")
        found = await again.newest_snapshot()
        assert found is not None
        assert list(found.chunks) == [long, long]
        await again.close()

    run(test())


def test_an_entry_torn_half_way_is_never_seen(server: Server) -> None:
    async def test() -> None:
        log = await open_leading(server.access(), "torn", "n1")
        await log.append([b"one"])
        won = log.elector.leading
        assert won is not None
        await log.close()
        # Its leader died after the first part of three.
        etcd, keys = EtcdClient(server.access()), EtcdKeys("/covey", "torn")
        part = ValueCipher(KEY, keys).encrypt(keys.entry(2), EntryPart(BEGINS, b"half"))
        head = layouts.encode(LogHead(2, 1, won.term))
        await etcd.txn([], [etcd.put(keys.entry(2), part), etcd.put(keys.head, head)])
        await etcd.close()
        log = await open_leading(server.access(), "torn", "n2")
        assert (log.last_index, log.leader_status.ready_index, await log.confirm()) == (1, 1, 1)
        await log.append([b"two"])
        assert await take(log, 0, 2) == [CommittedRecord(1, b"one"), CommittedRecord(3, b"two")]
        await log.close()

    run(test())


# --- damage, foreign keys, TLS, users ---


def test_changed_or_swapped_values_are_named(server: Server) -> None:
    async def test() -> None:
        access = server.access()
        log = await open_leading(access, "damage")
        await log.append([b"one"])
        await log.append([b"two"])
        etcd, keys = EtcdClient(access), EtcdKeys("/covey", "damage")
        value = await etcd.value(keys.entry(1))
        assert value is not None
        for wrong in (value[:-1] + bytes((value[-1] ^ 1,)), b"", await etcd.value(keys.entry(2))):
            assert wrong is not None
            await etcd.txn([], [etcd.put(keys.entry(1), wrong)])
            with pytest.raises(errors.Corrupt, match=r"entry/0+1 in etcd is damaged"):
                await take(log, 0, 2)
        await etcd.close()
        await log.close()

    run(test())


def test_a_corrupt_snapshot_is_passed_over(server: Server) -> None:
    async def test() -> None:
        access = server.access()
        log = await open_leading(access, "rotten")
        await log.append([b"one"])
        await log.append([b"two"])
        await log.save_snapshot(1, [b"first"])
        await log.save_snapshot(2, [b"second"])
        etcd, keys = EtcdClient(access), EtcdKeys("/covey", "rotten")
        await etcd.txn([], [etcd.delete(keys.chunk(2, log.leader_status.term, 0))])
        found = await log.newest_snapshot()
        assert found is not None
        assert (found.index, list(found.chunks)) == (1, [b"first"])
        await etcd.close()
        await log.close()

    run(test())


def test_another_key_or_nothing_there_is_refused(server: Server) -> None:
    async def test() -> None:
        log = await open_leading(server.access(), "keyed")
        await log.close()
        with pytest.raises(FailedPrecondition, match="encrypted with another key"):
            await second(replace(server.access(), data_key=b"x" * 32), "keyed")
        with pytest.raises(FailedPrecondition, match="the key /covey/nobody/format is missing"):
            await second(server.access(), "nobody")

    run(test())


def test_tls_and_a_password_are_asked_for(tmp_path: Path) -> None:
    async def test() -> None:
        tls = Tls(tmp_path)
        with running(tls=tls) as server:
            plain = server.access()
            safe = replace(
                plain,
                ca=Credential(str(tls.ca)),
                certificate=Credential("", tls.client[0].read_bytes()),
                key=Credential("", tls.client[1].read_bytes()),
            )
            await make_users(safe)
            known = replace(safe, username="covey", password=Credential("", b"pass word\n"))
            await ping(known)
            log = await open_leading(known)
            await log.append([b"one"])
            assert [record.data for record in await take(log, 0, 1)] == [b"one"]
            server.kill()  # its tokens die with it
            await asyncio.to_thread(server.start)
            await until_leads(log)
            await log.append([b"two"])
            assert [record.data for record in await take(log, 0, 2)] == [b"one", b"two"]
            await log.close()
            with pytest.raises(Unavailable, match="does not answer"):
                await ping(plain)
            (tmp_path / "foreign").mkdir()
            foreign = Tls(tmp_path / "foreign")
            certificate, key = (Credential(str(path)) for path in foreign.client)
            for refused, reason in (
                (replace(known, certificate=None, key=None), "requires a client certificate"),
                (replace(known, certificate=certificate, key=key), f"client certificate {certificate.path}"),
                (replace(known, key=key), "the key is not that of the certificate"),
                (replace(known, ca=Credential(str(foreign.ca))), f"--store-ca {foreign.ca}"),
            ):
                # A server that refuses a certificate also closes the connection, and either may be seen first.
                await until(partial(_refuses, refused, reason))
            wrong = replace(known, password=Credential("", b"wrong"))
            with pytest.raises(FailedPrecondition, match="refuses user covey"):
                await ping(wrong)
            with pytest.raises(FailedPrecondition, match="give Covey's user read and write"):
                await ping(replace(known, prefix="/other"))

    run(test())


async def _refuses(access: StoreAccess, reason: str) -> bool:
    with pytest.raises(Unavailable) as refused:
        await ping(access)
    return reason in str(refused.value)


def test_after_a_change_of_users_managers_log_in_again(tmp_path: Path) -> None:
    """Signed tokens (JWT) are valid only for the users and roles as they were at the login."""
    (tmp_path / "secret").write_bytes(KEY)
    token = f"jwt,sign-method=HS256,priv-key={tmp_path / 'secret'},ttl=1h"

    async def test() -> None:
        with running("--auth-token", token) as server:
            await make_users(server.access())
            known = replace(server.access(), username="covey", password=Credential("", b"pass word"))
            log = await open_leading(known)
            await log.append([b"before"])
            root = EtcdClient(replace(known, username="root", password=Credential("", b"r")))
            for name in ("ann", "bob"):
                await root.call("Auth", "UserAdd", root.rpc.AuthUserAddRequest(name=name, password="x"))
                await log.append([name.encode()])
                assert log.leader_status.leads
            assert [record.data for record in await take(log, 0, 3)] == [b"before", b"ann", b"bob"]
            await root.close()
            await log.close()

    run(test())


def test_an_etcd_that_speaks_only_tls_1_2_is_told_what_it_needs(tmp_path: Path) -> None:
    """The server is OpenSSL's: its alert is the same as that of etcd 3.5.0 to 3.5.7."""
    tls = Tls(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*tls.server)
    context.maximum_version = ssl.TLSVersion.TLSv1_2

    def refuse(listener: socket.socket) -> None:
        with suppress(OSError):  # until the test closes the listener
            while True:
                client, _ = listener.accept()
                with client, suppress(ssl.SSLError):
                    context.wrap_socket(client, server_side=True)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        Thread(target=refuse, args=(listener,), daemon=True).start()
        endpoint = f"127.0.0.1:{listener.getsockname()[1]}"
        access = StoreAccess(endpoints=(endpoint,), prefix="/covey", data_key=KEY, ca=Credential(str(tls.ca)))
        with pytest.raises(Unavailable, match=r"does not speak TLS 1\.3.*3\.5\.8"):
            run(ping(access))
        listener.shutdown(socket.SHUT_RDWR)


def test_an_etcd_out_of_space_refuses_and_still_reads() -> None:
    async def test() -> None:
        with running("--quota-backend-bytes", "4000000") as server:
            log = await open_leading(server.access())

            async def fill() -> None:
                for _ in range(20):
                    await log.append([b"x" * 900_000])

            with pytest.raises(errors.ResourceExhausted, match="quota-backend-bytes"):
                await fill()
            assert (await take(log, 0, 1))[0].data == b"x" * 900_000
            await log.close()

    run(test())


def test_nothing_is_left_by_a_ping(server: Server) -> None:
    async def test() -> None:
        await ping(server.access("/pinged"))
        assert not [key for key in await keys_of(server.access()) if key.startswith(b"/pinged")]
        with pytest.raises(Unavailable, match="does not answer"):
            await ping(replace(server.access(), endpoints=("127.0.0.1:1",)))

    run(test())


def test_the_next_endpoint_is_asked_when_one_does_not_answer(server: Server) -> None:
    async def test() -> None:
        access = replace(server.access(), endpoints=("127.0.0.1:1", server.endpoint))
        log = await open_leading(access, "turns")
        await log.append([b"one"])
        assert await log.confirm() == 1
        await log.close()

    run(test())

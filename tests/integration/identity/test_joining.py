"""Tests how hosts join a cluster over real sockets, and the errors if they cannot."""

import asyncio
import logging
import socket
from pathlib import Path
from random import Random

import pytest
from msgspec.structs import replace

from covey import limits
from covey.errors import (
    InvalidArgument,
    ResourceExhausted,
    Unauthenticated,
    Unavailable,
)
from covey.identity import new_key
from covey.model.objects import Node
from covey.model.states import Availability, NodeRole
from covey.v1 import bootstrap_pb2
from covey.wire.channel import connect_bootstrap
from covey.wire.method import Caller, bind
from covey.wire.server import serve_bootstrap
from covey.wire.services import TOO_MANY_JOINS, BootstrapService
from manager.ca import join_token, rotate_token
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from node import manager_client
from tests.support.hosts.authority import Authority, before, founded, with_authority
from tests.support.waiting import until


def test_a_host_that_joins_twice_is_the_same_node(tmp_path: Path) -> None:
    async def body(authority: Authority) -> None:
        key = new_key()
        joined = await authority.join(key=key)
        assert joined.identity.identity.cluster_id == authority.new_cluster.bootstrap.cluster.id
        assert joined.identity.identity.role is NodeRole.WORKER
        assert joined.managers == ("192.0.2.1:2377",)
        assert joined.vxlan_port == limits.vxlan_port
        assert await manager_client.source_address(authority.address) == "127.0.0.1"
        again = await authority.join(key=key)
        assert again.identity.identity == joined.identity.identity
        other = await authority.join()
        workers = {node.id: node for node in authority.store.all(Node) if node.role is NodeRole.WORKER}
        assert set(workers) == {joined.identity.identity.node_id, other.identity.identity.node_id}
        assert {node.spec.availability for node in workers.values()} == {Availability.DRAIN}

    with_authority(tmp_path, body)


def test_a_wrong_token_is_refused_and_logged_without_its_secret(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def body(authority: Authority) -> None:
        token = authority.token()
        wrong = token[:-25] + "x" * 25
        with pytest.raises(Unauthenticated, match="wrong or was replaced"):
            await authority.join(wrong)
        await authority.store.update(
            lambda draft: draft.put(rotate_token(get_cluster(draft), NodeRole.WORKER, Random(3)))
        )
        with pytest.raises(Unauthenticated, match="wrong or was replaced"):
            await authority.join(token)
        assert "x" * 25 not in caplog.text
        assert token[-25:] not in caplog.text

    with caplog.at_level(logging.INFO):
        with_authority(tmp_path, body)
    assert "127.0.0.1 was refused a certificate" in caplog.text


def test_a_host_with_a_manager_token_becomes_a_manager(tmp_path: Path) -> None:
    async def body(authority: Authority) -> None:
        joined = await authority.join(authority.token(NodeRole.MANAGER))
        node_id = joined.identity.identity.node_id
        node = authority.store.get(Node, node_id)
        assert node is not None
        assert (node.spec.role, node.role) == (NodeRole.MANAGER, NodeRole.MANAGER)
        assert joined.identity.identity.role is NodeRole.MANAGER

    with_authority(tmp_path, body)


def test_a_token_of_another_cluster_is_not_sent(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    async def body(authority: Authority) -> None:
        cluster = founded(8).bootstrap.cluster
        with pytest.raises(Unauthenticated, match="a different cluster"):
            await authority.join(str(join_token(cluster, NodeRole.WORKER)))

    with caplog.at_level(logging.WARNING, "manager.ca"):
        with_authority(tmp_path, body)
    assert "was refused" not in caplog.text


class Impostor:
    """Presents the real root certificate, which is public, to get a token."""

    def __init__(self, root_pem: bytes) -> None:
        self.root_pem = root_pem
        self.tokens: list[str] = []

    async def get_root_certificate(
        self, request: bootstrap_pb2.GetRootCertificateRequest, caller: Caller
    ) -> bootstrap_pb2.GetRootCertificateResponse:
        return bootstrap_pb2.GetRootCertificateResponse(certificate_pem=self.root_pem.decode())

    async def issue_node_certificate(
        self, request: bootstrap_pb2.IssueNodeCertificateRequest, caller: Caller
    ) -> bootstrap_pb2.IssueNodeCertificateResponse:
        self.tokens.append(request.token)
        return bootstrap_pb2.IssueNodeCertificateResponse()


def test_a_man_in_the_middle_does_not_get_the_token() -> None:
    true, own = founded(), founded(8)
    impostor = Impostor(true.identity.root_pem)
    token = str(join_token(true.bootstrap.cluster, NodeRole.WORKER))

    async def main() -> None:
        bindings = [
            bind(BootstrapService.get_root_certificate, impostor.get_root_certificate),
            bind(BootstrapService.issue_node_certificate, impostor.issue_node_certificate),
            bind(BootstrapService.cancel_join, impostor.issue_node_certificate),
            bind(BootstrapService.reissue_node_certificate, impostor.issue_node_certificate),
        ]
        server = await serve_bootstrap("127.0.0.1:0", bindings, lambda: own.identity)
        try:
            with pytest.raises(Unavailable):
                await manager_client.join(token, before(server.address), new_key(), "w1", Availability.ACTIVE)
        finally:
            await server.stop(0)

    asyncio.run(main())
    assert impostor.tokens == []


def test_joining_something_other_than_a_manager_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "connect_timeout_ms", 300)
    token = str(join_token(founded().bootstrap.cluster, NodeRole.WORKER))

    async def join(port: int) -> None:
        await manager_client.join(token, f"127.0.0.1:{port - 1}", new_key(), "w1", Availability.ACTIVE)

    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        with pytest.raises(Unavailable, match=f"127.0.0.1:{port} does not answer"):
            asyncio.run(join(port))
    with pytest.raises(Unavailable, match=f"cannot connect to 127.0.0.1:{port}"):
        asyncio.run(join(port))
    with pytest.raises(InvalidArgument, match="begins with"):
        asyncio.run(manager_client.join("secret", "127.0.0.1", new_key(), "w1", Availability.ACTIVE))


def test_requests_from_one_address_are_limited(tmp_path: Path) -> None:
    clock = [100.0]

    async def body(authority: Authority) -> None:
        async with connect_bootstrap(
            authority.bootstrap.address, authority.new_cluster.identity.root_pem
        ) as channel:
            request = bootstrap_pb2.GetRootCertificateRequest()
            for _ in range(limits.bootstrap_host_burst):
                await channel.call(BootstrapService.get_root_certificate, request)
            for _ in range(3):
                with pytest.raises(ResourceExhausted, match="wait a few seconds"):
                    await channel.call(BootstrapService.get_root_certificate, request)
            clock.append(1.0)
            for _ in range(limits.bootstrap_host_requests_per_s):
                await channel.call(BootstrapService.get_root_certificate, request)
            with pytest.raises(ResourceExhausted):
                await channel.call(BootstrapService.get_root_certificate, request)

    with_authority(tmp_path, body, clock_s=lambda: sum(clock))


def test_hosts_behind_one_address_wait_for_their_turn(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    clock = [100.0]
    hosts = limits.bootstrap_host_burst // 2 + 3

    async def body(authority: Authority) -> None:
        joins = asyncio.gather(*(authority.join() for _ in range(hosts)))
        await until(lambda: TOO_MANY_JOINS in caplog.text)
        assert not joins.done()
        clock.append(10.0)
        assert len({joined.identity.identity.node_id for joined in await joins}) == hosts

    with_authority(tmp_path, body, clock_s=lambda: sum(clock))
    assert caplog.text.count(TOO_MANY_JOINS) == 1


def test_a_join_does_not_wait_forever(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "bootstrap_host_burst", 1)
    monkeypatch.setattr(limits, "join_wait_s", 0.0)

    async def body(authority: Authority) -> None:
        with pytest.raises(ResourceExhausted, match="try again when fewer hosts are joining"):
            await authority.join()
        assert len(list(authority.store.all(Node))) == 1

    with_authority(tmp_path, body, clock_s=lambda: 0.0)


def test_a_renewed_certificate_has_the_current_lifetime(tmp_path: Path) -> None:
    async def body(authority: Authority) -> None:
        joined = (await authority.join()).identity
        week_ns = 7 * 86_400 * 10**9

        def shorten(draft: Draft) -> None:
            cluster = get_cluster(draft)
            draft.put(replace(cluster, spec=replace(cluster.spec, node_certificate_ns=week_ns)))

        await authority.store.update(shorten)
        managers = ("127.0.0.1:1", authority.control.address)  # the first one does not answer
        renewed = await manager_client.renew(joined, managers)
        assert renewed.identity == joined.identity
        assert renewed.not_after_ns < joined.not_after_ns
        await authority.store.update(lambda draft: draft.delete(Node, joined.identity.node_id))
        with pytest.raises(Unauthenticated, match="removed"):
            await manager_client.renew(joined, (authority.control.address,))

    with_authority(tmp_path, body)

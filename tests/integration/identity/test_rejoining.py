"""Tests over real sockets what nodes are told whose certificates or clocks are wrong, and how they return."""

import dataclasses
import socket
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from covey.errors import FailedPrecondition, InvalidArgument, Unauthenticated, Unavailable
from covey.identity import NodeIdentity, RootAuthority, create_request, new_key, sign_request
from covey.model.objects import Node
from covey.model.states import Availability, NodeRole
from covey.wire.server import serve_bootstrap, serve_control
from manager.ca import AuthorityServer, join_token
from manager.store.lookup import get_cluster
from node import manager_client
from tests.support.hosts import pki
from tests.support.hosts.authority import Authority, founded, with_authority
from tests.support.hosts.pki import HOUR_NS


def signed(authority: Authority, own: NodeIdentity, hours: int) -> NodeIdentity:
    """Return `own` with a certificate for one hour that was signed `hours` from now."""
    root_ca = get_cluster(authority.store).root_ca
    root = RootAuthority(root_ca.certificate_pem.encode(), root_ca.key_pem.encode())
    at_ns = time.time_ns() + hours * HOUR_NS
    certificate = sign_request(root, create_request(own.key_pem), own.identity, at_ns, HOUR_NS)
    return NodeIdentity.of(own.key_pem, certificate, own.root_pem)


@pytest.mark.parametrize(("hours", "why"), [(-9, "expired on 20"), (9, "check the clock of this host")])
def test_a_node_is_told_why_and_returns_as_itself(tmp_path: Path, hours: int, why: str) -> None:
    async def body(authority: Authority) -> None:
        own, managers = (
            signed(authority, (await authority.join()).identity, hours),
            (authority.control.address,),
        )
        with pytest.raises(Unavailable, match=f"{why}.*covey join-token worker"):
            await manager_client.renew(own, managers)
        assert not await manager_client.any_accepts(own, managers)
        renewed, told = await manager_client.rejoin(authority.token(NodeRole.MANAGER), authority.address, own)
        assert (renewed.identity, told) == (own.identity, ("192.0.2.1:2377",))
        assert await manager_client.any_accepts(renewed, managers)
        (node,) = (each for each in authority.store.all(Node) if each.role is NodeRole.WORKER)
        assert (node.id, node.spec.availability) == (own.identity.node_id, Availability.DRAIN)
        assert node.certificate_expires_at_ns == renewed.not_after_ns

    with_authority(tmp_path, body)


def test_another_key_token_or_cluster_is_refused(tmp_path: Path) -> None:
    async def body(authority: Authority) -> None:
        own, token = (await authority.join()).identity, authority.token()
        with pytest.raises(Unauthenticated, match="not signed with the key of node"):
            await manager_client.rejoin(token, authority.address, dataclasses.replace(own, key_pem=new_key()))
        foreign = str(join_token(founded(8).bootstrap.cluster, NodeRole.WORKER))
        with pytest.raises(Unauthenticated, match="a different cluster"):
            await manager_client.rejoin(foreign, authority.address, own)
        with pytest.raises(FailedPrecondition, match=r"already node .* belongs to cluster"):
            await manager_client.rejoin(token, authority.address, pki.Authority().expired())
        assert len(list(authority.store.all(Node))) == 2

    with_authority(tmp_path, body)


def test_a_managers_new_address_is_refused_unless_it_is_another_of_this_cluster(tmp_path: Path) -> None:
    async def body(authority: Authority) -> None:
        with pytest.raises(FailedPrecondition, match=r"already node .* belongs to cluster"):
            await manager_client.check_manager(authority.address, pki.Authority().node(NodeRole.WORKER))
        own = authority.new_cluster.identity
        with pytest.raises(InvalidArgument, match="this node's own address"):
            await manager_client.check_manager(authority.address, own)
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            with pytest.raises(Unavailable, match="is it the address of a manager"):
                await manager_client.check_manager(f"127.0.0.1:{closed.getsockname()[1] - 1}", own)

    with_authority(tmp_path, body)


def test_a_cluster_of_one_says_why_no_host_can_join(tmp_path: Path) -> None:
    async def body(authority: Authority) -> None:
        closed = AuthorityServer(authority.store, list, join_refusal="no host can join")
        own = authority.new_cluster.identity
        server = await serve_bootstrap("127.0.0.1:0", closed.bootstrap_bindings(), lambda: own)
        try:
            with pytest.raises(FailedPrecondition, match="no host can join"):
                await dataclasses.replace(authority, bootstrap=server).join()
        finally:
            await server.stop(0)
        assert len(list(authority.store.all(Node))) == 1

    with_authority(tmp_path, body)


@pytest.mark.parametrize(
    ("module", "hours"), [("node.manager_client", -3), ("manager.ca.authority_server", 3)]
)
def test_a_join_with_a_wrong_clock_names_both_and_leaves_no_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, module: str, hours: int
) -> None:
    async def body(authority: Authority) -> None:
        monkeypatch.setattr(
            f"{module}.time",
            SimpleNamespace(monotonic=time.monotonic, time_ns=lambda: time.time_ns() + hours * HOUR_NS),
        )
        with pytest.raises(FailedPrecondition, match=r"clock of this host says 20.* manager's .* 20"):
            await authority.join()
        assert len(list(authority.store.all(Node))) == 1

    with_authority(tmp_path, body)


def test_a_join_that_fails_on_the_host_leaves_no_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The clock jumps after the manager has admitted the host."""

    async def body(authority: Authority) -> None:
        def time_ns() -> int:
            return time.time_ns() - 3 * HOUR_NS * (len(list(authority.store.all(Node))) - 1)

        monkeypatch.setattr(
            "node.manager_client.time", SimpleNamespace(monotonic=time.monotonic, time_ns=time_ns)
        )
        with pytest.raises(FailedPrecondition, match="correct the clock"):
            await authority.join()
        assert len(list(authority.store.all(Node))) == 1

    with_authority(tmp_path, body)


def test_only_a_node_that_never_connected_is_cancelled_and_only_with_its_token(tmp_path: Path) -> None:
    async def body(authority: Authority) -> None:
        store, manager_token = authority.store, authority.token(NodeRole.MANAGER)
        fresh, connected = [(await authority.join(manager_token)).identity for _ in range(2)]
        node = store.get(Node, connected.identity.node_id)
        assert node is not None
        await store.update(
            lambda draft: draft.put(replace(node, description=replace(node.description, boot_id="1")))
        )

        async def stays(own: NodeIdentity, token: str) -> bool:
            await manager_client.cancel_join(token, authority.address, own.key_pem, own.root_pem)
            return store.get(Node, own.identity.node_id) is not None

        assert await stays(connected, manager_token)
        assert await stays(fresh, authority.token(NodeRole.WORKER))
        assert await stays(fresh, str(join_token(founded(8).bootstrap.cluster, NodeRole.MANAGER)))
        assert not await stays(fresh, manager_token)

    with_authority(tmp_path, body)


def test_a_renewal_does_not_accept_a_certificate_from_the_future(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def body(authority: Authority) -> None:
        own = (await authority.join()).identity
        ahead = SimpleNamespace(monotonic=time.monotonic, time_ns=lambda: time.time_ns() + 9 * HOUR_NS)
        monkeypatch.setattr("manager.ca.authority_server.time", ahead)
        with pytest.raises(FailedPrecondition, match="correct the clock"):
            await manager_client.renew(own, (authority.control.address,))

    with_authority(tmp_path, body)


@pytest.mark.parametrize(("hours", "why"), [(-9, "has expired"), (9, "is not valid yet")])
def test_a_managers_invalid_certificate_is_named(tmp_path: Path, hours: int, why: str) -> None:
    async def body(authority: Authority) -> None:
        own = authority.new_cluster.identity
        theirs = signed(authority, own, hours)
        server = await serve_control("127.0.0.1:0", [], lambda: theirs, lambda _id, _method: None)
        try:
            with pytest.raises(Unavailable, match=f"its certificate {why}.*check the clocks of both hosts$"):
                await manager_client.renew(own, (server.address,))
        finally:
            await server.stop(0)

    with_authority(tmp_path, body)

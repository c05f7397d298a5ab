"""Tests forwarded requests, the role of a demoted manager, and the metadata of requests."""

import asyncio
from collections.abc import Awaitable, Callable

import pytest

from covey.errors import NotLeader, PermissionDenied, Unauthenticated, Unavailable, Unreachable
from covey.identity import NodeIdentity
from covey.model.states import NodeRole
from covey.v1 import ca_pb2
from covey.wire.channel import Channel, connect_control
from covey.wire.metadata import (
    AGE_MS,
    CALLER_NODE,
    CALLER_ROLE,
    USER,
    Metadata,
    on_behalf_of,
    stale_reads,
    user_metadata,
)
from covey.wire.method import Caller, Role, bind
from covey.wire.server import serve_control
from covey.wire.services import NodeCaService
from tests.support.hosts.pki import Authority

CLUSTER = Authority()
SERVER, MANAGER, WORKER = (
    CLUSTER.node(role) for role in (NodeRole.MANAGER, NodeRole.MANAGER, NodeRole.WORKER)
)
REQUEST = ca_pb2.RenewCertificateRequest(signing_request_pem="x")
FORWARDED = Caller(Role.LOCAL, host="")


def id_of(identity: NodeIdentity) -> str:
    return identity.identity.node_id


ROLES = {id_of(MANAGER): NodeRole.MANAGER, id_of(WORKER): NodeRole.WORKER}


def served(
    body: Callable[[Callable[[NodeIdentity], Channel], list[Caller]], Awaitable[None]],
    failure: Exception | None = None,
    roles: dict[str, NodeRole] = ROLES,
) -> None:
    async def main() -> None:
        callers: list[Caller] = []

        async def handle(
            request: ca_pb2.RenewCertificateRequest, caller: Caller
        ) -> ca_pb2.RenewCertificateResponse:
            callers.append(caller)
            if failure is not None:
                raise failure
            if caller.stale:
                caller.response_metadata[AGE_MS] = "17"
            return ca_pb2.RenewCertificateResponse()

        server = await serve_control(
            "127.0.0.1:0",
            [bind(NodeCaService.renew_certificate, handle)],
            lambda: SERVER,
            lambda id, _: roles.get(id),
        )
        channels: list[Channel] = []

        def dial(identity: NodeIdentity) -> Channel:
            channels.append(connect_control(server.address, identity))
            return channels[-1]

        try:
            async with asyncio.timeout(60):
                await body(dial, callers)
        finally:
            for channel in channels:
                await channel.close()
            await server.stop(0)

    asyncio.run(main())


def passing_on(caller: Caller) -> Metadata:
    return Metadata(on_behalf_of(caller))


def test_a_manager_forwards_the_original_caller() -> None:
    async def body(dial: Callable[[NodeIdentity], Channel], callers: list[Caller]) -> None:
        worker = Caller(Role.WORKER, id_of(WORKER), host="192.0.2.7", stale=True, user="alice")
        await dial(MANAGER).with_metadata(passing_on(worker)).call(NodeCaService.renew_certificate, REQUEST)
        (heard,) = callers
        assert (heard.role, heard.node_id, heard.host) == (Role.WORKER, id_of(WORKER), "192.0.2.7")
        assert heard.via == id_of(MANAGER)
        assert heard.cluster_id == MANAGER.identity.cluster_id
        assert heard.stale
        assert heard.user == "alice"

    served(body)


@pytest.mark.parametrize(
    ("named", "heard"),
    [("alice", "alice"), ("", ""), ("a b\n\x1b[31mc\u00e9", "ab[31mc"), ("x" * 500, "x" * 64)],
)
def test_user_names_have_only_printable_characters(named: str, heard: str) -> None:
    async def body(dial: Callable[[NodeIdentity], Channel], callers: list[Caller]) -> None:
        await (
            dial(MANAGER)
            .with_metadata(Metadata(user_metadata(named)))
            .call(NodeCaService.renew_certificate, REQUEST)
        )
        assert callers[0].user == heard
        if named.isascii() and named.isprintable():
            raw = Metadata(((USER, named),))
            await dial(MANAGER).with_metadata(raw).call(NodeCaService.renew_certificate, REQUEST)
            assert callers[1].user == heard

    served(body)


@pytest.mark.parametrize("claimed", [Role.LOCAL, Role.MANAGER, Role.ANYONE])
def test_a_worker_cannot_forward_requests(claimed: Role) -> None:
    async def body(dial: Callable[[NodeIdentity], Channel], callers: list[Caller]) -> None:
        forged = passing_on(Caller(claimed, id_of(MANAGER)))
        with pytest.raises(PermissionDenied, match="only managers may forward requests of others"):
            await dial(WORKER).with_metadata(forged).call(NodeCaService.renew_certificate, REQUEST)
        assert not callers

    served(body)


def test_a_demoted_manager_is_a_worker_despite_its_certificate() -> None:
    async def body(dial: Callable[[NodeIdentity], Channel], callers: list[Caller]) -> None:
        await dial(MANAGER).call(NodeCaService.renew_certificate, REQUEST)
        assert callers[0].role is Role.WORKER
        with pytest.raises(PermissionDenied, match="only managers may forward requests of others"):
            await (
                dial(MANAGER)
                .with_metadata(passing_on(FORWARDED))
                .call(NodeCaService.renew_certificate, REQUEST)
            )

    served(body, roles={id_of(MANAGER): NodeRole.WORKER})


def test_forwarded_callers_are_authorized_like_others() -> None:
    async def body(dial: Callable[[NodeIdentity], Channel], callers: list[Caller]) -> None:
        channel = dial(MANAGER)
        demoted = Caller(Role.MANAGER, id_of(WORKER))
        await channel.with_metadata(passing_on(demoted)).call(NodeCaService.renew_certificate, REQUEST)
        assert callers[0].role is Role.WORKER
        removed = Caller(Role.WORKER, "gone")
        with pytest.raises(Unauthenticated, match="node gone is not a member"):
            await channel.with_metadata(passing_on(removed)).call(NodeCaService.renew_certificate, REQUEST)
        made_up = Metadata(((CALLER_ROLE, "emperor"), (CALLER_NODE, id_of(WORKER))))
        with pytest.raises(Unauthenticated, match="unknown role 'emperor'"):
            await channel.with_metadata(made_up).call(NodeCaService.renew_certificate, REQUEST)

    served(body)


def test_a_stale_read_returns_its_maximum_age() -> None:
    async def body(dial: Callable[[NodeIdentity], Channel], callers: list[Caller]) -> None:
        channel = dial(MANAGER)
        metadata = stale_reads()
        await channel.with_metadata(metadata).call(NodeCaService.renew_certificate, REQUEST)
        assert metadata.age_ms == 17
        current = Metadata()
        await channel.with_metadata(current).call(NodeCaService.renew_certificate, REQUEST)
        assert current.age_ms is None

    served(body)


@pytest.mark.parametrize("error", [NotLeader("n2 leads"), Unavailable("nobody knows")])
def test_the_error_of_a_manager_that_is_not_the_leader_has_its_own_type(error: Unavailable) -> None:
    async def body(dial: Callable[[NodeIdentity], Channel], callers: list[Caller]) -> None:
        with pytest.raises(Unavailable) as caught:
            await dial(MANAGER).call(NodeCaService.renew_certificate, REQUEST)
        assert type(caught.value) is type(error)
        assert str(caught.value) == str(error)

    served(body, error)


def test_a_request_that_was_never_sent_has_its_own_error() -> None:
    async def main() -> None:
        async with connect_control("127.0.0.1:1", MANAGER) as channel:
            with pytest.raises(Unreachable, match="cannot connect to"):
                await channel.call(NodeCaService.renew_certificate, REQUEST)

    asyncio.run(main())

"""Calls managers on other hosts: to join, to renew the certificate and to leave."""

# shell: asks managers

import asyncio
import logging
import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from random import SystemRandom

from msgspec import Struct

from covey import limits
from covey.errors import (
    CoveyError,
    FailedPrecondition,
    InvalidArgument,
    Refused,
    ResourceExhausted,
    Unauthenticated,
    Unavailable,
)
from covey.feature_level import FEATURE_LEVEL
from covey.identity import JoinToken, NodeIdentity, create_request, parse_token, read_certificate, root_digest
from covey.identity.certificates import validity_of
from covey.identity.validity import BACKDATE_NS, date_text
from covey.model.address import join_host_port
from covey.model.states import Availability, NodeRole
from covey.v1 import bootstrap_pb2, ca_pb2, control_pb2, dispatcher_pb2, types_pb2
from covey.wire.channel import connect_bootstrap, connect_control
from covey.wire.method import RequestT, ResponseT, Unary
from covey.wire.services import (
    TOO_MANY_JOINS,
    BootstrapService,
    ControlService,
    DispatcherService,
    NodeCaService,
    StoreKeepingService,
)
from covey.wire.status import RateLimited

from .addresses import manager_address

ASK_TIMEOUT_S = 5.0  # for a manager to show that it is there
FORMER_ADDRESS_TIMEOUT_S = 1.5  # usually nothing answers there, and the node is silent meanwhile
JOIN_PAUSE_S_MAX = 30.0

log = logging.getLogger(__name__)


class JoinResult(Struct, frozen=True):
    """What a host gets for its join token."""

    identity: NodeIdentity
    managers: tuple[str, ...]
    vxlan_port: int
    protection: str = ""


async def join(
    token_text: str, address: str, key_pem: bytes, node_name: str, availability: Availability
) -> JoinResult:
    """Get a certificate for `key_pem` with a join token, from a manager's control address.

    The bootstrap port is the one after the control port. First this fetches the root certificate, over a connection
    that is not authenticated, and compares it with the digest in the token. The token itself is only sent
    over a connection that this root certificate authenticates. It waits out the manager's rate limit.
    """
    token = parse_token(token_text)
    host, control_port = manager_address(address, limits.control_port)
    target = join_host_port(host, control_port + 1)
    shown = await _shown_certificate(host, control_port + 1)
    began_s = time.monotonic()
    root_pem = await _root_of_token(token, host, target, shown, began_s)

    def request() -> bootstrap_pb2.IssueNodeCertificateRequest:
        return bootstrap_pb2.IssueNodeCertificateRequest(
            signing_request_pem=create_request(key_pem).decode(),
            token=str(token),
            hostname=node_name,
            availability=types_pb2.Availability.Name(availability),
            feature_level=FEATURE_LEVEL,
            now_ns=time.time_ns(),
        )

    try:
        issued = await _ask_in_turn(
            target, root_pem, BootstrapService.issue_node_certificate, request, began_s
        )
    except Unavailable:  # only the answer may be lost
        await cancel_join(token_text, address, key_pem, root_pem)
        raise
    try:
        identity = _issued(
            target, key_pem, issued.certificate_pem, root_pem + issued.other_roots_pem.encode()
        )
    except CoveyError:
        await cancel_join(token_text, address, key_pem, root_pem)
        raise
    managers = tuple(issued.managers) or (join_host_port(host, control_port),)
    return JoinResult(identity, managers, issued.vxlan_port, issued.protection)


async def cancel_join(token_text: str, address: str, key_pem: bytes, root_pem: bytes) -> None:
    """Have the manager remove the node that a failed `join` has made. A failure of this is only logged."""
    host, control_port = manager_address(address, limits.control_port)
    request = bootstrap_pb2.CancelJoinRequest(
        signing_request_pem=create_request(key_pem).decode(), token=str(parse_token(token_text))
    )
    try:
        async with connect_bootstrap(join_host_port(host, control_port + 1), root_pem) as verified:
            await verified.call(BootstrapService.cancel_join, request, ASK_TIMEOUT_S)
    except CoveyError as error:
        log.warning(
            "the join has failed, but `covey node ls` may list this host until it joins again: %s", error
        )


async def rejoin(token_text: str, address: str, own: NodeIdentity) -> tuple[NodeIdentity, tuple[str, ...]]:
    """Get a new certificate for the node `own` with a join token, as in `join`; also returns the managers."""
    token = parse_token(token_text)
    host, control_port = manager_address(address, limits.control_port)
    target = join_host_port(host, control_port + 1)
    shown = await _shown_certificate(host, control_port + 1)
    began_s = time.monotonic()
    root_pem = await _root_of_token(token, host, target, shown, began_s)
    node_id, cluster_id = own.identity.node_id, own.identity.cluster_id
    _require_own_cluster(own, host, shown)

    def request() -> bootstrap_pb2.ReissueNodeCertificateRequest:
        return bootstrap_pb2.ReissueNodeCertificateRequest(
            signing_request_pem=create_request(own.key_pem).decode(),
            token=str(token),
            node_id=node_id,
            now_ns=time.time_ns(),
        )

    issued = await _ask_in_turn(target, root_pem, BootstrapService.reissue_node_certificate, request, began_s)
    renewed = _issued(target, own.key_pem, issued.certificate_pem, root_pem + issued.other_roots_pem.encode())
    if (renewed.identity.node_id, renewed.identity.cluster_id) != (node_id, cluster_id):
        raise Unauthenticated(f"{target} sent the certificate of another node: {renewed.identity}")
    return renewed, tuple(issued.managers) or (join_host_port(host, control_port),)


async def check_manager(address: str, own: NodeIdentity) -> str:
    """Return the control address of another manager, once it has shown that it is of this node's cluster.

    It needs no leader for that.
    """
    host, control_port = manager_address(address, limits.control_port)
    control = join_host_port(host, control_port)
    if (
        _require_own_cluster(own, host, await _shown_certificate(host, control_port + 1))
        == own.identity.node_id
    ):
        raise InvalidArgument(f"{control} is this node's own address; give that of another manager")
    await _greet(own, control)
    return control


def _require_own_cluster(own: NodeIdentity, host: str, shown: bytes) -> str:
    """Return the node that a server says it is. Raises if it says that it is of another cluster, or of none."""
    try:
        theirs = read_certificate(shown).identity
    except InvalidArgument as error:
        raise Unauthenticated(f"{host} is not a manager of a Covey cluster: {error}") from error
    if theirs.cluster_id != own.identity.cluster_id:
        raise FailedPrecondition(
            f"this host is already node {own.identity.node_id} of cluster {own.identity.cluster_id}, and {host} belongs "
            f"to cluster {theirs.cluster_id}; check the address, or run `covey leave` first"
        )
    return theirs.node_id


async def is_own_manager(identity: NodeIdentity, address: str) -> bool:
    """Return whether a manager answers at an address, and is the same node as this host."""
    request = control_pb2.GetClusterStatusRequest(local=True)
    try:
        async with connect_control(address, identity) as channel:
            told = await channel.call(ControlService.get_cluster_status, request, FORMER_ADDRESS_TIMEOUT_S)
    except (Unavailable, Refused):
        return False
    return told.answered_by == identity.identity.node_id


async def _ask_in_turn(
    target: str,
    trusted_pem: bytes,
    method: Unary[RequestT, ResponseT],
    request: Callable[[], RequestT],
    began_s: float,
) -> ResponseT:
    """Ask on the bootstrap port, and again while the rate limit refuses: hosts behind one address share it.

    The longer a host has waited, the more others are waiting, and the longer it pauses.
    """
    while True:
        try:
            async with connect_bootstrap(target, trusted_pem) as channel:
                return await channel.call(method, request())
        except RateLimited as error:
            waited_s = time.monotonic() - began_s
            if waited_s >= limits.join_wait_s:
                raise ResourceExhausted(
                    f"{target} has had {TOO_MANY_JOINS} for {waited_s:.0f} s; its log names the address from which "
                    "they come; try again when fewer hosts are joining"
                ) from error
        await asyncio.sleep(SystemRandom().uniform(0, min(1 + waited_s / 2, JOIN_PAUSE_S_MAX)))


async def _root_of_token(token: JoinToken, host: str, target: str, shown: bytes, began_s: float) -> bytes:
    """Fetch the root certificate from the server that has `shown` its own, and compare it with the token."""
    _require_valid_now(target, shown)
    method, request = BootstrapService.get_root_certificate, bootstrap_pb2.GetRootCertificateRequest
    answer = await _ask_in_turn(target, shown, method, request, began_s)
    root_pem = answer.certificate_pem.encode()
    try:
        digest = root_digest(root_pem)
    except InvalidArgument as error:
        raise Unauthenticated(f"{target} is not a manager of a Covey cluster: {error}") from error
    if digest != token.digest:
        raise Unauthenticated(
            f"the token belongs to a different cluster from the one at {host}, or its root certificate was rotated "
            "since; check the address, and get the current token with `covey join-token worker` on a manager"
        )
    return root_pem


def _issued(target: str, key_pem: bytes, certificate_pem: str, root_pem: bytes) -> NodeIdentity:
    try:
        identity = NodeIdentity.of(key_pem, certificate_pem.encode(), root_pem)
    except InvalidArgument as error:
        raise Unauthenticated(f"{target} sent an invalid certificate: {error}") from error
    _require_valid_now(target, identity.certificate_pem)
    return identity


def _require_valid_now(target: str, certificate_pem: bytes) -> None:
    """Name both clocks if a certificate from `target` is not valid here. Only the certificate tells of the other."""
    try:
        not_before_ns, not_after_ns = validity_of(certificate_pem)
    except ValueError as error:
        raise Unauthenticated(f"{target} is not a manager of a Covey cluster: {error}") from error
    if not not_before_ns <= (now_ns := time.time_ns()) < not_after_ns:
        raise FailedPrecondition(
            f"the clock of this host says {date_text(now_ns)}, but {target} has a certificate that was "
            f"signed when the manager's clock said {date_text(not_before_ns + BACKDATE_NS)}, and expires on "
            f"{date_text(not_after_ns)}; correct the clock that is wrong, then try again"
        )


async def any_accepts(identity: NodeIdentity, managers: tuple[str, ...]) -> bool:
    """Return whether one of these managers answers, and takes this node for a member."""

    async def accepts(address: str) -> bool:
        try:
            await _greet(identity, address)
        except (Unavailable, Refused):
            return False
        return True

    return any(await asyncio.gather(*map(accepts, managers)))


async def _greet(identity: NodeIdentity, address: str) -> None:
    """Raise unless a manager answers at an address, and each side accepts the other's certificate."""
    request = bootstrap_pb2.GetRootCertificateRequest()
    with suppress(ResourceExhausted):  # the rate is limited only after that
        async with connect_control(address, identity) as channel:
            await channel.call(BootstrapService.get_root_certificate, request, ASK_TIMEOUT_S)


async def renew(
    identity: NodeIdentity, managers: tuple[str, ...], role: NodeRole | None = None
) -> NodeIdentity:
    """Get a new certificate for the same key from any manager. Raises the error of the last one if all fail.

    With `role`, the certificate must be for that role, because a manager that is behind still issues the old one.
    """
    failure: Exception = Unavailable("there is no known manager to renew the certificate")
    request = ca_pb2.RenewCertificateRequest(signing_request_pem=create_request(identity.key_pem).decode())
    for address in managers:
        try:
            async with connect_control(address, identity) as channel:
                answer = await channel.call(NodeCaService.renew_certificate, request)
            root_pem = (answer.root_certificate_pem + answer.other_roots_pem).encode()
            renewed = NodeIdentity.of(identity.key_pem, answer.certificate_pem.encode(), root_pem)
            _require_valid_now(address, renewed.certificate_pem)  # else the one that works is kept
        except (Unavailable, InvalidArgument, Unauthenticated, FailedPrecondition) as error:
            failure = error
            continue
        now_is = renewed.identity.role
        if role is None or now_is is role:
            return renewed
        failure = Unavailable(f"according to {address}, this node is still a {now_is.name.lower()}")
    raise failure


async def store_access(identity: NodeIdentity, managers: tuple[str, ...]) -> ca_pb2.GetStoreAccessResponse:
    """Ask how managers access the cluster's state in etcd, and for the unlock key. Each is empty if there is none."""
    failure: Exception = Unavailable("there is no known manager to ask for the cluster state")
    for address in managers:
        try:
            async with connect_control(address, identity) as channel:
                answer = await channel.call(
                    StoreKeepingService.get_store_access, ca_pb2.GetStoreAccessRequest()
                )
        except (Unavailable, Refused) as error:
            failure = error
        else:
            return answer
    raise failure


async def sign_off(identity: NodeIdentity, managers: tuple[str, ...]) -> None:
    """Tell a manager that this node leaves. Raises the error of the last one if all fail."""
    failure: Exception = Unavailable("no manager is known")
    for address in managers:
        try:
            async with connect_control(address, identity) as channel:
                await channel.call(DispatcherService.sign_off, dispatcher_pb2.SignOffRequest())
        except (Unavailable, Refused) as error:
            failure = error
        else:
            return
    raise failure


async def source_address(address: str) -> str:
    """Return the address from which this host reaches a manager."""
    host, control_port = manager_address(address, limits.control_port)
    return (await _handshake(host, control_port + 1))[1]


async def _shown_certificate(host: str, port: int) -> bytes:
    return (await _handshake(host, port))[0]


async def _handshake(host: str, port: int) -> tuple[bytes, str]:
    """Return the certificate of a server without checking it, and the address of this host on the connection."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.set_alpn_protocols(["h2"])
    target = join_host_port(host, port)
    try:
        async with asyncio.timeout(limits.connect_timeout_ms / 1000):
            _, writer = await asyncio.open_connection(host, port, ssl=context)
    except TimeoutError:
        raise Unavailable(
            f"{target} does not answer; check the address, and that firewalls let {port}/tcp through"
        ) from None
    except ssl.SSLError as error:
        raise Unavailable(f"{target} does not support TLS 1.3 ({error.reason}); is it a manager?") from error
    except OSError as error:
        reason = error.strerror or str(error)
        raise Unavailable(f"cannot connect to {target}: {reason}; is it the address of a manager?") from error
    try:
        der = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
        local = writer.get_extra_info("sockname")[0]
    finally:
        writer.transport.abort()
    return ssl.DER_cert_to_PEM_cert(der).encode(), str(local)

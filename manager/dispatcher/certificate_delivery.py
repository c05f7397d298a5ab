"""Sends the certificates of routes, with their keys, and their logins to the agents that serve routes.

All of them get the same messages, which are encoded once. An agent registers with the digest of what it has, so after
an election nothing is sent again. A node that the managers deny routes is told so, and drops what it has.
"""

from collections.abc import Iterable, Iterator, Mapping
from hashlib import sha256
from typing import NamedTuple

from covey.model.assignments import ProxyCertificates
from covey.model.objects import Node, RouteAuthority, RouteCertificate, Service, StoredFile, content_id
from covey.model.routing.route_logins import login_digests
from manager.certificates.authority import find_authority, takes_acme
from manager.dispatcher.agent_session import AgentSession
from manager.dispatcher.events import SendUpdate
from manager.store.route_logins import find_login, logins_in_use
from manager.store.transaction import Commit
from manager.store.view import View

_DENIED = ProxyCertificates(full=True, digest=b"denied", denied=True)


class CertificateDelivery:
    """What all agents that serve routes have been sent. That is nothing in a cluster that never needed a certificate."""

    def __init__(self, view: View) -> None:
        self._view = view
        self._whole = ProxyCertificates()
        self._hosts_digest = (
            0  # the XOR of those of all hosts, so that a change costs the same however many there are
        )
        self._logins = dict[str, _DeliveredLogin]()
        self._read_logins()
        self._follow(each.id for each in view.all(RouteCertificate))

    def session_started(self, session: AgentSession, digest: bytes) -> Iterator[SendUpdate]:
        """Send an agent everything, unless that is what it has."""
        session.has_route_keys = may_have_route_keys(self._view, session)
        if (
            session.description.networking.serves_routes
            and digest != (whole := self._whole_for(session)).digest
        ):
            yield SendUpdate(session.id, whole)

    def committed(self, commit: Commit, by_node: Mapping[str, AgentSession]) -> Iterator[SendUpdate]:
        """Send what a commit has changed. Keys and rights are read from the same view, which may be ahead of it."""
        changes = [each for each in commit.changes if each.kind in (RouteCertificate, RouteAuthority)]
        has_logins = (
            any(each.kind in (Service, StoredFile) for each in commit.changes) and self._read_logins()
        )
        hosts = (each.id for each in changes if each.kind is RouteCertificate)
        delta = self._follow(hosts) if changes or has_logins else None
        changed_nodes = (
            by_node[each.id] for each in commit.changes if each.kind is Node and each.id in by_node
        )
        for session in by_node.values() if delta else changed_nodes:
            if session.has_route_keys != may_have_route_keys(self._view, session):
                session.has_route_keys = not session.has_route_keys
                yield SendUpdate(session.id, self._whole_for(session))
            elif session.has_route_keys and delta:
                yield SendUpdate(session.id, delta)

    def _whole_for(self, session: AgentSession) -> ProxyCertificates:
        if not session.has_route_keys:
            return _DENIED
        return self._whole if self._whole.full else ProxyCertificates(full=True)

    def _read_logins(self) -> bool:
        """Read the logins that services have, and tell whether they have changed."""
        before, self._logins = self._logins, {}
        for name in sorted(logins_in_use(self._view)):
            if (found := find_login(self._view, name)) is not None:
                file, data = found
                content, known = content_id(file.id, file.versions[-1].number), before.get(name)
                is_known = known is not None and known.content == content
                self._logins[name] = (
                    before[name]
                    if is_known
                    else _DeliveredLogin(content, " ".join(login_digests(name, data)))
                )
        return self._logins != before

    def _follow(self, hosts: Iterable[str]) -> ProxyCertificates | None:
        """Read the account and these hosts again. Returns what has changed, if anything has."""
        authority = find_authority(self._view)
        if authority is None and not self._logins and not self._whole.full:
            return None
        changed, removed, unordered = dict[str, bytes](), list[str](), list[str]()
        for host in hosts:
            before = _Delivered(self._whole.by_host.get(host, b""), host in self._whole.unordered)
            now = _delivered(self._view.get(RouteCertificate, host))
            if now == before:
                continue
            self._hosts_digest ^= _digest(host, before) ^ _digest(host, now)
            if now.pem:
                changed[host] = now.pem
            else:
                removed.append(host)
            if now.is_unordered:
                unordered.append(host)
        thumbprint = (
            authority.account.thumbprint if authority is not None and authority.account is not None else ""
        )
        logins = {name: each.digests for name, each in self._logins.items()}
        digest = sha256(f"{self._hosts_digest} {thumbprint}{logins or ''}".encode()).digest()
        if digest == self._whole.digest:
            return None
        delta = ProxyCertificates(
            False, changed, tuple(removed), thumbprint, digest, tuple(unordered), logins=logins
        )
        self._whole = self._whole.after(delta)
        return delta


def may_have_route_keys(view: View, session: AgentSession) -> bool:
    """Tell whether a node may be sent the keys and logins of routes. This is the only place that decides it.

    Its own word can only refuse them: one that has opted out gets none.
    """
    node = view.get(Node, session.node_id)
    return node is not None and not node.spec.routes_denied and session.description.networking.serves_routes


class _DeliveredLogin(NamedTuple):
    """The id of the content of a login's secret, and what nodes get of it."""

    content: str
    digests: str


class _Delivered(NamedTuple):
    """What nodes know of one host."""

    pem: bytes = b""
    is_unordered: bool = False


def _delivered(certificate: RouteCertificate | None) -> _Delivered:
    if certificate is None or certificate.unused:
        return _Delivered()
    served = certificate.served
    return _Delivered(
        (served.chain_pem + served.key_pem).encode(), certificate.by_dns or not takes_acme(certificate)
    )


def _digest(host: str, delivered: _Delivered) -> int:
    mark = b"unordered" if delivered.is_unordered else b""
    return int.from_bytes(sha256(host.encode() + delivered.pem + mark).digest()) if delivered.pem else 0

"""Decides which hosts may join, and in which role. Writes their node objects into a draft; signs nothing."""

import hmac
from random import Random

from msgspec.structs import replace

from covey import limits
from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, NotFound, Unauthenticated
from covey.feature_level import ENCRYPTION_SWITCH, FEATURE_LEVEL, OLDEST_LEVEL
from covey.identity import Identity, JoinToken, PeerCertificate, make_token, parse_token
from covey.identity.validity import clock_problem
from covey.ids import new_id
from covey.model.names import node_name
from covey.model.networks.encryption import PLAIN_COMMAND, cannot_encrypt
from covey.model.objects import Cluster, Node, NodeDescription
from covey.model.specs import NodeSpec
from covey.model.states import Availability, NodeRole
from covey.supported_releases import UPGRADE_HOST, too_old_text
from manager.store.draft import Draft
from manager.store.lookup import get_cluster, is_single_node
from manager.store.view import View


def join_token(cluster: Cluster, role: NodeRole) -> JoinToken:
    """Return the token with which hosts join in `role`. People use its `str`."""
    secrets = cluster.join_secrets
    return make_token(cluster.root_ca.digest, secrets.manager if role is NodeRole.MANAGER else secrets.worker)


def rotate_token(cluster: Cluster, role: NodeRole, rng: Random) -> Cluster:
    """Return the cluster with a new secret for `role`. `rng` must be cryptographically secure.

    Nodes that have joined are not affected.
    """
    secret = new_id(rng)
    if role is NodeRole.MANAGER:
        return replace(cluster, join_secrets=replace(cluster.join_secrets, manager=secret))
    return replace(cluster, join_secrets=replace(cluster.join_secrets, worker=secret))


def role_of_token(cluster: Cluster, token_text: str) -> NodeRole:
    """Return the role that a token gives. Raises `InvalidArgument` or `Unauthenticated`, never with the secret."""
    token = parse_token(token_text)
    secrets = cluster.join_secrets
    given = token.secret.encode()
    digest_fits = hmac.compare_digest(token.digest.encode(), cluster.root_ca.digest.encode())
    is_worker = hmac.compare_digest(given, secrets.worker.encode())
    is_manager = hmac.compare_digest(given, secrets.manager.encode())
    if not digest_fits:
        raise Unauthenticated(
            f"this join token is for a different cluster from {cluster.id}, or its root "
            "certificate was rotated since; run `covey join-token worker` on a manager of it"
        )
    if is_manager:
        return NodeRole.MANAGER
    if is_worker:
        return NodeRole.WORKER
    raise Unauthenticated(
        "this join token is wrong or was replaced; run `covey join-token worker` on a manager to get the current one"
    )


def check_feature_level(cluster: Cluster, name: str, feature_level: int) -> None:
    """Refuse a manager whose release is too old to read what this cluster stores."""
    if feature_level < cluster.feature_level:
        raise FailedPrecondition(
            f"{name} runs an older release of Covey than this cluster needs (feature level {feature_level}, and the "
            f"cluster has {cluster.feature_level}); upgrade that host before it becomes a manager"
        )


def admit(
    draft: Draft,
    token_text: str,
    node_id: str,
    hostname: str,
    availability: Availability,
    feature_level: int = FEATURE_LEVEL,
) -> tuple[Cluster, Identity]:
    """Let a host join: write its node object if it is new, and return what its certificate must state.

    With a manager token it is a manager at once, and then asks to join the Raft group (`manager.group.roles`). A host
    that asks again keeps its node object.
    """
    cluster = get_cluster(draft)
    role = role_of_token(cluster, token_text)
    if not hostname or len(hostname) > limits.hostname_length_chars_max or not hostname.isprintable():
        raise InvalidArgument(
            f"the node name {hostname[:80]!r} must have 1 to {limits.hostname_length_chars_max} printable characters; "
            "set another one with --node-name"
        )
    if feature_level < OLDEST_LEVEL:
        raise FailedPrecondition(f"{too_old_text(hostname, feature_level)}; {UPGRADE_HOST}, and join again")
    if role is NodeRole.MANAGER:
        check_feature_level(cluster, hostname, feature_level)
    known = draft.get(Node, node_id)
    if known is not None and known.role is not role:
        raise AlreadyExists(
            f"this host is already node {node_id} of the cluster, as a {known.role.name.lower()}; to change that, run "
            f"covey node {'promote' if role is NodeRole.MANAGER else 'demote'} {node_name(known)}"
        )
    if known is None:
        _check_protection(draft, cluster, hostname, feature_level)
        # A manager has all keys in its store, whatever its spec says.
        is_denied = cluster.spec.new_node_routes_denied if role is NodeRole.WORKER else None
        draft.put(
            Node(
                id=node_id,
                spec=NodeSpec(role=role, availability=availability, routes_denied=is_denied),
                description=NodeDescription(hostname=hostname),
                role=role,
                awaits_volumes=True,
            )
        )
    return cluster, Identity(node_id, cluster.id, role)


def _check_protection(view: View, cluster: Cluster, hostname: str, feature_level: int) -> None:
    """Refuse a host whose traffic the cluster could not protect. Whether the host can do its part, it checks itself."""
    if cluster.spec.over_vpn and feature_level < ENCRYPTION_SWITCH.level:
        raise FailedPrecondition(
            f"{hostname} runs an older release of Covey, which does not keep its traffic within the cluster's VPN; "
            "upgrade that host first"
        )
    if not cluster.spec.encrypt_networks or not is_single_node(view):
        return
    (first,) = view.all(Node)
    if cannot_encrypt(first):
        raise FailedPrecondition(
            f"{hostname} cannot join, because the traffic between nodes is encrypted, which {node_name(first)} cannot "
            f"do. `covey node inspect --pretty {first.id}` shows why; correct that, and restart coveyd there. If a VPN "
            f"or a network that you trust connects all nodes, you can run `{PLAIN_COMMAND}` instead"
        )


def cancel_admission(draft: Draft, token_text: str, node_id: str) -> bool:
    """Remove the node of a host whose join has failed; tell whether there was one.

    A node that has ever connected stays, and so does one of another role than the token's.
    """
    role = role_of_token(get_cluster(draft), token_text)
    node = draft.get(Node, node_id)
    if (
        node is None
        or node.role is not role
        or node.description != NodeDescription(hostname=node.description.hostname)
    ):
        return False
    draft.delete(Node, node_id)
    return True


def readmit(view: View, token_text: str, node_id: str, id_of_key: str) -> tuple[Cluster, Identity]:
    """Return what the certificate of a node must state that has no valid one. Writes nothing.

    `id_of_key` is the id of the key that signed the request. The role is the one in the store. The token gives none,
    but a manager needs the managers' token: its key alone, from an old disk, must not be enough with a worker's.
    """
    cluster = get_cluster(view)
    token_role = role_of_token(cluster, token_text)
    if id_of_key != node_id:
        raise Unauthenticated(
            f"the request is not signed with the key of node {node_id[:80]!r}; restore STATE/identity of that node, "
            "or run `covey leave --force` and join as a new node"
        )
    node = view.get(Node, node_id)
    if node is None:
        raise FailedPrecondition(
            f"node {node_id} was removed from this cluster; run `covey leave --force`, which stops its containers "
            "and keeps its volumes, then join as a new node"
        )
    if node.role is NodeRole.MANAGER and token_role is not NodeRole.MANAGER:
        raise Unauthenticated(
            f"node {node_name(node)} is a manager; use the token that `covey join-token manager` prints"
        )
    return cluster, Identity(node.id, cluster.id, node.role)


def check_clock(cluster: Cluster, host_ns: int, now_ns: int) -> None:
    """Refuse a host by whose clock a new certificate would not be valid. Older hosts send 0."""
    if host_ns and (problem := clock_problem(max(host_ns, 0), now_ns, cluster.spec.node_certificate_ns)):
        raise FailedPrecondition(problem)


def next_identity(view: View, node_id: str) -> tuple[Cluster, Identity]:
    """Return what a node's next certificate must state. Raises `NotFound` if the node was removed."""
    cluster = get_cluster(view)
    node = view.get(Node, node_id)
    if node is None:
        raise NotFound(
            f"node {node_id} is not a member of this cluster; if it was removed, join again: covey join"
        )
    return cluster, Identity(node.id, cluster.id, node.role)


def record_expiry(draft: Draft, signed: PeerCertificate) -> None:
    """Write begin and end of a new certificate, unless its node was removed meanwhile."""
    node = draft.get(Node, signed.identity.node_id)
    if node is not None:
        draft.put(
            replace(
                node,
                certificate_begins_at_ns=signed.not_before_ns,
                certificate_expires_at_ns=signed.not_after_ns,
            )
        )

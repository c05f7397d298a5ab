"""Decides the steps of a rotation of the root certificate. See `covey.model.cluster.root_rotation`.

One rule keeps every node connected: each certificate that a node has is by a root that all nodes trust. So a root signs
only after all nodes have reported that they trust it, and is dropped only after all have reported another certificate.
Every change of what nodes must trust gets a new random `step`, so that no earlier report counts for it.

Hosts can join during a rotation, with the tokens of that time; client certificates are not issued during step 1. A backup
restores the step of its time. If that is before step 2 and the nodes have since reached it, they may have to join again.
Nodes keep their ids and keys, and the key of the managers' log stays too.

Docker Swarm has the old root sign the new one instead. The roots of existing clusters have a path length of 0, so that
would work only for new ones. Client certificates end with their root: they are listed by serial number, which a stolen
root key could copy.
"""

from random import Random

from msgspec.structs import replace

from covey.errors import FailedPrecondition, InvalidArgument
from covey.identity import RootAuthority, create_root, root_digest
from covey.identity.supplied_root import read_root, read_root_certificate, read_root_key
from covey.ids import new_id
from covey.model.cluster.root_rotation import is_awaited, target_root, trusted_roots
from covey.model.objects import Cluster, JoinSecrets, Node, RootCa
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.view import View


def choose_root(cluster: Cluster, certificate_text: str, key_text: str, now_ns: int) -> RootCa:
    """Return the root to rotate to: a new one, the supplied one, or one that the cluster has, which needs no key."""
    if not certificate_text:
        if key_text:
            raise InvalidArgument(
                "--ca-key needs --ca-cert; give both, or neither to generate a root certificate"
            )
        return _stored(create_root(cluster.id, now_ns))
    certificate = read_root_certificate(certificate_text)
    trusted = trusted_roots(cluster)
    for known in trusted:
        if known.digest == root_digest(certificate):
            if key_text:
                read_root_key(certificate, key_text)
            return known
    if not key_text:
        raise InvalidArgument(
            "--ca-cert needs --ca-key: the managers sign all certificates themselves, and use no external CA"
        )
    others = [root.certificate_pem.encode() for root in trusted]
    return _stored(read_root(certificate, key_text, now_ns, others))


def _stored(root: RootAuthority) -> RootCa:
    return RootCa(root.certificate_pem.decode(), root.key_pem.decode(), root_digest(root.certificate_pem))


def begin_rotation(draft: Draft, root: RootCa, rng: Random, now_ns: int, *, revoke_clients: bool) -> None:
    """Start a rotation to `root`, in place of one that is in progress. The root that signs now cancels that one."""
    cluster = get_cluster(draft)
    rotation = cluster.root_rotation
    if root.digest == target_root(cluster).digest:
        return
    if root.digest == cluster.root_ca.digest:
        # The cancelled root has signed nothing, so nobody must wait until all nodes have dropped it.
        rotation = replace(rotation, next_root=None, in_progress=bool(rotation.former_roots))
    else:
        if not revoke_clients:
            _require_no_clients(cluster, now_ns)
        rotation = replace(rotation, next_root=root, in_progress=True)
    draft.put(replace(cluster, root_rotation=replace(rotation, step=new_id(rng))))


def _require_no_clients(cluster: Cluster, now_ns: int) -> None:
    if names := sorted(each.arguments for each in cluster.client_certificates if each.expires_at_ns > now_ns):
        raise FailedPrecondition(
            "a new root invalidates all client certificates; to accept that, run `covey cluster ca --rotate "
            "--revoke-clients` on a manager, then `covey cluster client-certificate NAME` for each, with its flags: "
            + ", ".join(names)
        )


def is_step_complete(view: View) -> bool:
    """Tell whether a rotation is in progress, and all nodes have reported its current step."""
    cluster = get_cluster(view)
    return cluster.root_rotation.in_progress and not any(is_awaited(cluster, node) for node in view.all(Node))


def advance_rotation(draft: Draft, rng: Random) -> Cluster | None:
    """Take the next step if all nodes have completed this one, and return the changed cluster.

    A host that joins meanwhile needs no check: it gets the roots and the certificate of the step that it joins in.
    """
    if not is_step_complete(draft):
        return None
    cluster = get_cluster(draft)
    rotation = cluster.root_rotation
    if (root := rotation.next_root) is not None:
        former = (cluster.root_ca,)  # all nodes have just reported a certificate of this one
        cluster = replace(
            cluster,
            root_ca=root,
            join_secrets=JoinSecrets(worker=new_id(rng), manager=new_id(rng)),
            client_certificates=(),
        )
        rotation = replace(rotation, next_root=None, former_roots=former, step=new_id(rng))
    elif rotation.former_roots:
        rotation = replace(rotation, former_roots=(), step=new_id(rng))
    else:
        rotation = replace(rotation, in_progress=False)
    cluster = replace(cluster, root_rotation=rotation)
    draft.put(cluster)
    return cluster


def require_lasting_root(view: View, signed_by: RootCa) -> None:
    """Refuse to issue a client certificate whose root is about to be replaced, or has just been."""
    if target_root(get_cluster(view)).digest != signed_by.digest:
        raise FailedPrecondition(
            "the root certificate is being rotated, which would invalidate this client certificate; try "
            "again afterwards: `covey cluster status` shows what the rotation waits for"
        )

"""Nodes join, renew and connect over real TLS in each step of a rotation of the root."""

import asyncio
import itertools
import time
from functools import partial
from random import Random

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from msgspec.structs import replace

from covey.errors import Unauthenticated, Unavailable
from covey.identity import NodeIdentity, create_request, new_key
from covey.model.cluster.root_rotation import wanted_trust
from covey.model.objects import Node
from covey.model.states import Availability, NodeRole
from covey.v1 import ca_pb2
from covey.wire import services
from covey.wire.channel import connect_control
from covey.wire.server import serve_bootstrap, serve_control
from manager.ca import AuthorityServer, join_token
from manager.ca.rotation import advance_rotation, begin_rotation, choose_root
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store
from node import manager_client
from node.manager_operations import has_roots
from node.new_cluster import cluster_spec, create_cluster
from tests.fakes.fake_log import FakeLog
from tests.support.hosts.pki import own_root


def _complete_step(draft: Draft, rng: Random) -> None:
    trust = wanted_trust(get_cluster(draft))
    for node in draft.all(Node):
        draft.put(replace(node, description=replace(node.description, trust=trust)))
    assert advance_rotation(draft, rng) is not None


async def _rotate(certificate: str, key: str) -> None:
    rng, now_ns = Random(1), time.time_ns()
    made = create_cluster(cluster_spec((), 0, 0), new_key(), "m1", Availability.ACTIVE, rng, now_ns)
    first, nodes = made.bootstrap, [made.identity]
    store = await Store.start(FakeLog())
    await store.update(lambda draft: draft.put(first.cluster))
    root = choose_root(first.cluster, certificate, key, now_ns)
    await store.update(lambda draft: begin_rotation(draft, root, rng, now_ns, revoke_clients=False))
    await store.update(lambda draft: draft.put(first.node))
    authority = AuthorityServer(store, list, clock_s=itertools.count().__next__)
    control = await serve_control(
        "127.0.0.1:0", authority.control_bindings(), lambda: nodes[0], lambda _id, _: NodeRole.MANAGER
    )
    bootstrap = await serve_bootstrap("127.0.0.1:0", authority.bootstrap_bindings(), lambda: nodes[0])
    address = f"127.0.0.1:{int(bootstrap.address.rpartition(':')[2]) - 1}"
    request = ca_pb2.RenewCertificateRequest(signing_request_pem=create_request(new_key()).decode())
    try:
        async with connect_control(control.address, made.identity) as opened_before:
            await opened_before.call(services.NodeCaService.renew_certificate, request)
            for _ in range(3):
                wanted = wanted_trust(get_cluster(store)).roots
                for at, node in enumerate(
                    nodes
                ):  # the manager first, so the others meet its next certificate
                    assert not has_roots(node, wanted)
                    nodes[at] = await manager_client.renew(node, (control.address,))
                token = str(join_token(get_cluster(store), NodeRole.WORKER))
                nodes.append(
                    (await manager_client.join(token, address, new_key(), "w", Availability.ACTIVE)).identity
                )
                returned, _ = await manager_client.rejoin(token, address, nodes[-1])
                assert all(has_roots(node, wanted) for node in (*nodes, returned))
                await store.update(partial(_complete_step, rng=rng))
            with pytest.raises(Unauthenticated, match="was replaced"):
                await opened_before.call(services.NodeCaService.renew_certificate, request)
        old = made.identity
        trusts_both = NodeIdentity.of(old.key_pem, old.certificate_pem, old.root_pem + nodes[0].root_pem)
        with pytest.raises(Unavailable):
            await manager_client.renew(trusts_both, (control.address,))
        token = str(join_token(first.cluster, NodeRole.WORKER))
        with pytest.raises(Unauthenticated, match="rotated since"):
            await manager_client.join(token, address, new_key(), "w", Availability.ACTIVE)
    finally:
        await control.stop(0)
        await bootstrap.stop(0)
        await store.close()


@pytest.mark.parametrize("kind", ["made", "P-384", "RSA"])
def test_nodes_connect_in_every_step_and_the_old_root_is_refused_at_the_end(kind: str) -> None:
    key = rsa.generate_private_key(65537, 2048) if kind == "RSA" else None
    asyncio.run(_rotate(*(("", "") if kind == "made" else own_root(key=key))))

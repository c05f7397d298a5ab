"""The real certificate authority of a new cluster, for hosts that join it."""

import asyncio
import time
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from random import Random

from covey.identity import new_key
from covey.model.objects import Node
from covey.model.states import Availability, NodeRole
from covey.wire.server import Server, serve_bootstrap, serve_control
from manager.ca import AuthorityServer, join_token
from manager.store.draft import Draft
from manager.store.lookup import get_cluster
from manager.store.store import Store
from node import manager_client
from node.new_cluster import NewCluster, cluster_spec, create_cluster
from tests.support.store.store_alone import open_alone


def founded(seed: int = 7) -> NewCluster:
    spec = cluster_spec((), 0, 0)
    return create_cluster(spec, new_key(), "m1", Availability.ACTIVE, Random(seed), time.time_ns())


@dataclass
class Authority:
    new_cluster: NewCluster
    store: Store
    bootstrap: Server
    control: Server

    @property
    def address(self) -> str:
        """Return the address for `covey join`, whose port is the one before the bootstrap port."""
        return before(self.bootstrap.address)

    def token(self, role: NodeRole = NodeRole.WORKER) -> str:
        return str(join_token(get_cluster(self.store), role))

    async def join(self, token: str | None = None, key: bytes | None = None) -> manager_client.JoinResult:
        return await manager_client.join(
            token or self.token(), self.address, key or new_key(), "w1", Availability.DRAIN
        )


def before(address: str) -> str:
    host, _, port = address.rpartition(":")
    return f"{host}:{int(port) - 1}"


@asynccontextmanager
async def an_authority(
    state: Path, clock_s: Callable[[], float] = time.monotonic
) -> AsyncGenerator[Authority, None]:
    new_cluster = founded()
    first = new_cluster.bootstrap
    store = await open_alone(state, first.cluster.id)
    servers: list[Server] = []

    def begin(draft: Draft) -> None:
        for item in (first.cluster, first.node, first.ingress):
            draft.put(item)

    try:
        await store.update(begin)
        authority = AuthorityServer(store, lambda: ["192.0.2.1:2377"], clock_s=clock_s)
        servers.append(
            await serve_bootstrap("127.0.0.1:0", authority.bootstrap_bindings(), lambda: new_cluster.identity)
        )
        servers.append(
            await serve_control(
                "127.0.0.1:0",
                [*authority.control_bindings(), *authority.bootstrap_bindings()],
                lambda: new_cluster.identity,
                lambda node_id, _: node.role if (node := store.get(Node, node_id)) else None,
            )
        )
        yield Authority(new_cluster, store, *servers)
    finally:
        for server in servers:
            await server.stop(0)
        await store.close()


def with_authority(
    state: Path, body: Callable[[Authority], Awaitable[None]], clock_s: Callable[[], float] = time.monotonic
) -> None:
    async def main() -> None:
        async with an_authority(state, clock_s) as authority:
            await body(authority)

    asyncio.run(main())

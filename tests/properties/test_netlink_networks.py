"""`NetlinkNetworks` while the kernel fails, VNIs are taken, and tables, tasks and networks change.

Once the failed calls are retried, the kernel's state is the same as without failures, and has no leftovers.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import replace as with_
from functools import partial
from random import Random
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from agent.network import ops
from agent.network.netlink_networks import NetlinkNetworks
from agent.network.networks import Attachment, NetworkFault, Sandbox
from covey.errors import CoveyError, FailedPrecondition
from covey.model.networks.tables import EndpointRow, NetworkTable, ServiceRow
from covey.model.objects import ClusterVersion, Network
from covey.model.specs import PortConfig
from covey.model.states import EndpointState, MeshMode, PublishMode
from tests.support.networks.network_kernel import NODE_ID, VTEP, Host, check, networks
from tests.support.networks.wanted_states import NETWORKS, addresses, endpoint
from tests.support.runs.campaign import examples

INGRESS, A, B, C, LAN = 1, 2, 3, 4, 5
HOST_PORT = PortConfig(target_port=80, published_port=9000, publish_mode=PublishMode.HOST)
Call = Callable[[], Awaitable[object]]


@pytest.fixture(autouse=True)
def quiet() -> Any:
    """Disable logging: the injected errors are logged with tracebacks."""
    logging.disable(logging.ERROR)
    yield
    logging.disable(logging.NOTSET)


def id_of(place: int) -> str:
    return NETWORKS[place - 1].id


def sandbox(task: str, *places: int, number: int = 10, ports: tuple[PortConfig, ...] = ()) -> Sandbox:
    attached = (Attachment(NETWORKS[each - 1], endpoint(each, number, task)) for each in places)
    return Sandbox(task, tuple(attached), ports)


def row(place: int, number: int, node: int = 2, state: EndpointState = EndpointState.ACTIVE) -> EndpointRow:
    far = endpoint(place, number, f"r{number}")
    vtep = f"192.0.2.{node}"
    return EndpointRow(
        far.id, far.number, far.addresses, f"n{node}", vtep, state, far.task_id, service_id="s1"
    )


def table(place: int, *rows: EndpointRow, version: int = 1) -> NetworkTable:
    service = ServiceRow("s1", "s1", virtual_ips=addresses(place, 250) if place > 1 else ())
    return NetworkTable(id_of(place), ClusterVersion(1, version), rows, (service,))


def played(script: Callable[[Host, NetlinkNetworks], Coroutine[None, None, None]]) -> None:
    host = Host()
    with networks(host) as made:

        async def play() -> None:
            await script(host, made)
            check(host, made)
            await made.close()

        asyncio.run(play())


def test_a_network_that_could_not_be_built_is_built_when_it_is_learnt_again() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t1", A))
        host.failures = 2
        with pytest.raises(NetworkFault):
            await made.learn(NETWORKS[INGRESS - 1])
        await made.learn(NETWORKS[INGRESS - 1])

    played(script)


def test_networks_are_built_once_the_interface_with_the_data_address_is_up() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        host.mtu = 0
        await made.reconcile((), (), ())
        for early in (
            made.learn(NETWORKS[INGRESS - 1]),
            made.attach(sandbox("t1", A)),
            made.attach(sandbox("t2")),
        ):
            with pytest.raises(
                FailedPrecondition, match=f"no interface of this host has the data address {VTEP}"
            ):
                await early
        host.mtu = 1400
        await made.attach(sandbox("t1", A))
        await made.learn(NETWORKS[INGRESS - 1])
        assert host.kernel.node["t1"].links["eth0"].mtu == 1350

    played(script)


def test_ports_that_could_not_be_closed_are_closed_by_a_retry() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t1", A, ports=(HOST_PORT,)))
        host.failures = 2
        with pytest.raises(NetworkFault):
            await made.close_ports("t1")
        await made.close_ports("t1")

    played(script)


def test_stale_connections_are_deleted_though_the_table_needed_three_tries() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t1", A))
        await made.apply(table(A, row(A, 100), row(A, 101)))
        await made.apply(table(A, row(A, 100), row(A, 101), version=2))
        host.swept.clear()
        host.failures = 2
        left = table(A, row(A, 100), version=3)
        with pytest.raises(NetworkFault):
            await made.apply(left)
        await made.apply(left)
        assert host.swept == {id_of(A)}

    played(script)


def arrivals(count: int) -> list[Sandbox]:
    return [sandbox(f"t{number}", A, number=10 + number) for number in range(count)]


def test_concurrent_attachments_are_batched() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await asyncio.gather(*map(made.attach, arrivals(8)))
        assert host.plans <= 2

    played(script)


def test_a_failed_batch_is_retried_task_by_task() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t9", A))
        host.failures = 2
        await asyncio.gather(*map(made.attach, arrivals(4)))

    played(script)


def test_only_the_impossible_task_of_a_batch_is_refused() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        impossible = Sandbox("t9", (Attachment(Network(id="x"), endpoint(A, 19, "t9")),))
        answers = await asyncio.gather(*map(made.attach, [*arrivals(4), impossible]), return_exceptions=True)
        assert [type(each) for each in answers] == [str, str, str, str, FailedPrecondition]

    played(script)


def test_a_task_that_is_refused_late_leaves_nothing() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t1", A))
        host.sockets_gone = True
        with pytest.raises(OSError, match="too many open files"):
            await made.attach(sandbox("t2", B, ports=(HOST_PORT,)))

    played(script)


@pytest.mark.parametrize("way", ["attach", "forget"])
def test_a_task_that_is_no_longer_blocked_has_all_its_networks(way: str) -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t1", A, B, INGRESS))
        host.taken = {NETWORKS[C - 1].vni}
        if way == "attach":
            with pytest.raises(NetworkFault, match="taken"):
                await made.attach(sandbox("t1", A, B, INGRESS, C))
        else:
            await made.reconcile([], [], [sandbox("t1", A, B, INGRESS, C)])
            host.taken = set()
            await made.forget(id_of(C))
        await made.apply(table(A, row(A, 100)))

    played(script)


def test_a_table_that_the_kernel_refuses_stops_no_other() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t1", A))
        await made.apply(table(A, row(A, 100)))
        host.refused = {"192.0.2.7"}
        for _ in range(2):
            with pytest.raises(NetworkFault, match="VTEP is refused"):
                await made.apply(table(A, row(A, 100), row(A, 101, node=7), version=2))
            await made.attach(sandbox("t2", B))
            await made.apply(table(B, row(B, 100)))
        check(host, made)
        both = table(A, row(A, 101, node=7), version=2), table(B, row(B, 101), version=2)
        assert await made.reconcile([], both, [sandbox("t1", A), sandbox("t2", B)]) == {id_of(A)}, (
            "nor at the start"
        )
        assert made._state.tables[id_of(B)].version.index == 2
        check(host, made)
        await made.apply(table(A, row(A, 101), version=3))

    played(script)


def test_an_interface_that_returns_is_restored_for_all_tasks() -> None:
    async def script(host: Host, made: NetlinkNetworks) -> None:
        await made.attach(sandbox("t1", LAN))
        host.interfaces = frozenset()
        host.kernel.step(ops.RemoveLink("t1", "eth0"))
        await made._run(made._monitor.check)
        host.interfaces = frozenset({"eth7"})
        await made.attach(sandbox("t2", LAN, number=11))
        await made._run(made._monitor.check)

    played(script)


class World:
    """What managers sent last, and the failed calls that must be retried."""

    def __init__(self, host: Host, made: NetlinkNetworks) -> None:
        self.host, self.made, self.rng = host, made, host.rng
        self.tables: dict[str, NetworkTable] = {}
        self.learnt: set[int] = set()
        self.boxes: dict[str, Sandbox] = {}
        self.pending: dict[str, Call] = {}
        self.number = 9

    async def turn(self) -> None:
        """Apply one random change, sometimes with a fault of the host."""
        rng, host = self.rng, self.host
        host.now_ms += rng.choice([0, 10, 1_000, 100_000])
        if rng.random() < 0.25:
            host.failures = rng.randrange(5)
        if rng.random() < 0.1:
            host.taken ^= {rng.choice(NETWORKS).vni}
        key, call = rng.choice([self.change, self.change, self.learn, self.attach, self.end, self.forget])()
        if key:
            self.pending[key] = call
            await self.ask(key)
        if rng.random() < 0.5:
            await self.retry_failed()

    async def ask(self, key: str) -> None:
        """Make a call; if it fails, keep it for a retry."""
        try:
            await self.pending[key]()
        except CoveyError:
            return
        del self.pending[key]
        if not self.pending:
            check(self.host, self.made)

    async def retry_failed(self) -> None:
        """Retry the calls that failed."""
        for key in list(self.pending):
            await self.ask(key)

    async def grant(self, place: int) -> None:
        """Apply a network and its table, as the agent's `ActionRunner` does."""
        if place in self.learnt:
            await self.made.learn(NETWORKS[place - 1])
        if id_of(place) in self.tables:
            await self.made.apply(self.tables[id_of(place)])

    def learn(self) -> tuple[str, Call]:
        place = self.rng.randint(1, 5)
        self.learnt.add(place)
        return id_of(place), partial(self.grant, place)

    def change(self) -> tuple[str, Call]:
        rng, place = self.rng, self.rng.randint(1, 4)
        known = self.tables.get(id_of(place), NetworkTable(id_of(place)))
        rows = {each.endpoint_id: each for each in known.endpoints}
        for _ in range(rng.randint(1, 3)):
            far = row(place, rng.randint(100, 105), rng.randint(1, 3), rng.choice(list(EndpointState)))
            if rows.pop(far.endpoint_id, None) is None or rng.random() < 0.6:
                rows[far.endpoint_id] = replace(far, keeps_client_address=rng.random() < 0.5)
        if place == INGRESS and rng.random() < 0.5:
            own = endpoint(INGRESS, rng.randint(201, 202), "")
            rows["own"] = EndpointRow("own", own.number, own.addresses, NODE_ID, VTEP)
        port = PortConfig(target_port=80, published_port=8000, mesh=rng.choice(list(MeshMode)))
        virtual = addresses(place, rng.randint(250, 251)) if place != INGRESS else ()
        service = ServiceRow("s1", "s1", virtual_ips=virtual, ports=(port,) * rng.randint(0, 1))
        version = ClusterVersion(1, known.version.index + 1)
        services = (service,) * rng.randint(0, 1)
        ordered = tuple(rows[each] for each in sorted(rows))
        self.tables[id_of(place)] = NetworkTable(id_of(place), version, ordered, services)
        return id_of(place), partial(self.grant, place)

    def attach(self) -> tuple[str, Call]:
        """Attach a new task, or an existing one again, perhaps to more networks."""
        task = self.rng.choice(["t1", "t2", "t3"])
        has = self.boxes.get(task, Sandbox(task))
        on = {each.network.id for each in has.attachments}
        free = [each for each in range(1, 6) if id_of(each) not in on and (each != B or self.host.ipv6)]
        more = self.rng.sample(free, self.rng.randint(0, min(len(free), 1 if on else 3)))
        self.number = 10 + (self.number + 1) % 80
        ports = (HOST_PORT,) * self.rng.randint(0, 1) if task not in self.boxes else has.host_ports
        new = sandbox(task, *more, number=self.number, ports=ports)
        self.boxes[task] = with_(new, attachments=(*has.attachments, *new.attachments))
        return task, partial(self.made.attach, self.boxes[task])

    def end(self) -> tuple[str, Call]:
        """Detach a task, or only close its ports."""
        if not self.boxes:
            return "", self.retry_failed
        task = self.rng.choice(sorted(self.boxes))
        if task in self.pending or self.rng.random() < 0.7:
            del self.boxes[task]
            return task, partial(self.made.detach, task)
        self.boxes[task] = with_(self.boxes[task], host_ports=())
        return task, partial(self.made.close_ports, task)

    def forget(self) -> tuple[str, Call]:
        place = self.rng.randint(1, 5)
        used = {each.network.id for one in self.boxes.values() for each in one.attachments}
        if id_of(place) in used:
            return "", self.retry_failed
        self.learnt.discard(place)
        self.tables.pop(id_of(place), None)
        return id_of(place), partial(self.made.forget, id_of(place))


@settings(max_examples=examples(60), deadline=None)
@given(st.integers(0, 2**32), st.integers(1, 25), st.booleans(), st.booleans())
def test_the_kernel_converges_after_failed_calls_are_retried(
    seed: int, turns: int, ipv6: bool, keeps: bool
) -> None:
    host = Host(Random(seed), ipv6=ipv6)

    async def play(made: NetlinkNetworks) -> None:
        world = World(host, made)
        for _ in range(turns):
            await world.turn()
        host.failures, host.taken = 0, set()
        for _ in range(4):
            host.now_ms += 1_000_000
            await world.retry_failed()
        assert not world.pending
        assert made._state.sandboxes == world.boxes
        assert made._state.tables == world.tables
        remembered = made._state.facts.cache if made._state.facts is not None else None
        assert (
            {task for task, _ in remembered.vip_chains if remembered} <= world.boxes.keys()
            if remembered
            else True
        )
        check(host, made) if remembered else None
        await made.close()

    with networks(host, keeps_client_address=keeps) as made:
        asyncio.run(play(made))

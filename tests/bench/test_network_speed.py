"""Throughput and round trips of each network path, and their shares of those of a bare veth pair."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TypeVar

import pytest
from msgspec.structs import replace

from agent.tunnels.io.wireguard_probe import find_wireguard
from covey.model.specs import PortConfig
from covey.model.states import EndpointState, MeshMode
from tests.bench.figures import QUICK, Benchmark
from tests.bench.network_paths import SENT_BYTES, NetworkPath, compare, round_trips, sink, throughput
from tests.support.networks.network_bed import OUTSIDE, PUBLISHED, VIP, Bed, run_in
from tests.support.networks.network_traffic import ask_tcp, seen_by
from tests.support.networks.tunnel_bed import PLAIN, SECRET, TunnelBed

pytestmark = pytest.mark.root

TARGET, BARE = 5201, 5202
PORT = PortConfig(target_port=TARGET, published_port=PUBLISHED)
ASKED = PortConfig(target_port=80, published_port=PUBLISHED + 1)
ENCRYPTED_BYTES = SENT_BYTES // 16
CLOSED_ROUNDS, CLOSED_BYTES = 2 if QUICK else 80, SENT_BYTES // 8
AnyBed = TypeVar("AnyBed", bound=Bed)


@contextmanager
def built(make: Callable[..., AnyBed]) -> Iterator[AnyBed]:
    with TemporaryDirectory(prefix=f"cvb{os.getpid()}-") as directory:
        bed = make(Path(directory), hosts=2)
        try:
            bed.build()
            yield bed
        finally:
            bed.close()


def test_paths(table: Benchmark) -> None:
    table.workload = (
        "Two nodes with one task each, and a client outside, which reaches the task on the second node by the published "
        f"port of the first. A stream has {SENT_BYTES >> 20} MiB; a round trip has one byte, with both ends on one core. "
        "Shares are of a bare veth between the nodes, measured in the same round."
    )
    with built(Bed) as bed:
        first, second = bed.hosts
        bed.attach(first, "t1", None)
        bed.attach(second, "t2", EndpointState.ACTIVE)
        near, far = first.task_path("t1"), second.task_path("t2")

        def publish(mesh: MeshMode) -> None:
            if bed.ports != (ports := tuple(replace(each, mesh=mesh) for each in (PORT, ASKED))):
                bed.ports = ports
                bed.push()

        for mesh in (MeshMode.MASQUERADE, MeshMode.PRESERVE):
            publish(mesh)
            seen = OUTSIDE if mesh is MeshMode.PRESERVE else first.ingress
            assert seen_by(ask_tcp(bed.outside, first.address, ASKED.published_port)) == {seen}

        def bridged(firewall: int) -> None:
            """Let the hosts' firewall see bridged frames, as with Docker."""
            publish(MeshMode.PRESERVE)
            for host in bed.hosts:
                run_in(host.path, "sysctl", "-qw", f"net.bridge.bridge-nf-call-iptables={firewall}")

        with sink(far, TARGET), sink(second.path, BARE):
            compare(
                table,
                NetworkPath(first.path, second.address, BARE),
                {
                    "overlay, task to task": NetworkPath(near, "10.7.0.2", TARGET),
                    "overlay, by the virtual address": NetworkPath(near, VIP, TARGET),
                    "routing mesh, client's address kept": NetworkPath(
                        bed.outside, first.address, PUBLISHED, lambda: bridged(1)
                    ),
                    "the same, bridged frames not filtered": NetworkPath(
                        bed.outside, first.address, PUBLISHED, lambda: bridged(0)
                    ),
                    "routing mesh, masqueraded": NetworkPath(
                        bed.outside, first.address, PUBLISHED, lambda: publish(MeshMode.MASQUERADE)
                    ),
                },
            )


def test_closed_ingress(table: Benchmark) -> None:
    listed = (*(f"198.51.100.{number}/32" for number in range(0, 18, 2)), f"{OUTSIDE}/32")
    table.workload = (
        "The routing mesh as above, twice: open and without an allow list, and closed with a list of "
        f"{len(listed)} subnets. They take turns, {CLOSED_ROUNDS} times each. A stream has {CLOSED_BYTES >> 20} MiB."
    )
    with built(Bed) as open_bed, built(Bed) as closed_bed, ExitStack() as sinks:
        paths = {}
        for bed in (open_bed, closed_bed):
            first, second = bed.hosts
            bed.attach(second, "t3", EndpointState.ACTIVE)
            bed.ports, bed.closed = (PORT,), bed is closed_bed
            bed.limit(*(listed if bed.closed else ()))
            sinks.enter_context(sink(second.task_path("t3"), TARGET))
            paths[bed.closed] = NetworkPath(bed.outside, first.address, PUBLISHED, sent_bytes=CLOSED_BYTES)
        for row, firewall in (("closed, bridged frames filtered", 1), ("the same, not filtered", 0)):
            for host in (*open_bed.hosts, *closed_bed.hosts):
                run_in(host.path, "sysctl", "-qw", f"net.bridge.bridge-nf-call-iptables={firewall}")
            for turn in range(CLOSED_ROUNDS):
                order = turn % 2 == 0, turn % 2 == 1
                rates = {closed: throughput(paths[closed]) for closed in order}
                trips = {closed: round_trips(paths[closed]) for closed in order}
                table.add(row, "One TCP stream", "Gbit/s", rates[True])
                table.add(row, "... of the open one's", "%", 100 * rates[True] / rates[False])
                table.add(row, "Round trips, of the open one's", "%", 100 * trips[True] / trips[False])


def test_encrypted(table: Benchmark) -> None:
    with TemporaryDirectory(prefix=f"cvb{os.getpid()}-") as directory:
        found, why = find_wireguard(Path(directory), f"bench{os.getpid()}")
        if found is None:
            pytest.fail(why)

    table.workload = (
        f"The same two tasks on an encrypted network (WireGuard: {found.kind}), and in turn on a plain one. "
        f"A stream has {ENCRYPTED_BYTES >> 20} MiB."
    )

    class FoundBed(TunnelBed):
        wireguard = found.kind

    with ExitStack() as stack:
        paths = list[NetworkPath]()
        for network in (PLAIN, SECRET):
            bed = stack.enter_context(built(partial(FoundBed, network=network)))
            first, second = bed.members
            bed.join(first, "t1")
            bed.join(second, "t2")
            bed.push()
            stack.enter_context(sink(second.task_path("t2"), TARGET))
            paths.append(NetworkPath(first.task_path("t1"), "10.7.0.2", TARGET, sent_bytes=ENCRYPTED_BYTES))
        compare(table, paths[0], {"encrypted, task to task": paths[1]}, of="plain VXLAN's")

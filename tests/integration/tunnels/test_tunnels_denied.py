"""Tunnels on a host that refuses a step: the error is reported, and the step is repeated."""

import asyncio
import json
import os
import socket
import subprocess
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from agent.tunnels import names, node_tunnels
from agent.tunnels.io import keys
from agent.tunnels.io.tunnelled_networks import TunnelledNetworks
from agent.tunnels.io.wireguard import DeviceConfig, TunnelFault, Unguarded
from agent.tunnels.io.wireguard_go import WireGuardGo
from agent.tunnels.node_tunnels import NodeTunnels, TunnelSettings
from agent.tunnels.tunnels import EncryptedNetwork
from covey import limits
from covey.io import netns
from covey.model.networks.tables import NetworkTable, PeerRow
from covey.model.objects import ClusterVersion, Network, TunnelKey
from covey.model.specs import NetworkSpec
from tests.fakes.fake_networks import FakeNetworks
from tests.support.networks.network_bed import run_in
from tests.support.networks.tunnel_bed import served_by
from tests.support.runs.leftovers import prefix
from tests.support.waiting import until

pytestmark = pytest.mark.root

_FOREVER_S = 3600.0
_OFTEN_S = 0.05
_TIMEOUT_S = 60.0


class RefusingWireGuard(WireGuardGo):
    """A wireguard-go whose host refuses certain steps."""

    denies = ""
    reads = 0

    def read(self, name: str) -> DeviceConfig | None:
        self.reads += 1
        return super().read(name)

    def create(self, name: str) -> None:
        self._ask("create", name)
        super().create(name)

    def remove(self, name: str) -> None:
        self._ask("remove", name)
        super().remove(name)

    def _ask(self, what: str, name: str) -> None:
        if what == self.denies:
            raise TunnelFault(f"this host denies to {what} {name}")


class LoopbackHost:
    """A host with only a loopback interface, which is also the underlay."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "host"
        self.keys = directory / "state" / "tunnels.json"
        self.node_id = f"{prefix()}{directory.name}"
        self.device = names.device(self.node_id, 0)
        self.make = RefusingWireGuard()
        self.back_ms = 0  # by how much its clock is set back

    def play(self, story: Callable[[NodeTunnels], Awaitable[None]], period_s: float = _FOREVER_S) -> None:
        """Run an agent's tunnels there as long as `story` runs."""

        async def main() -> None:
            tunnels = NodeTunnels(
                TunnelSettings("c", self.node_id, "127.0.0.1", self.keys, period_s=period_s),
                self.make,
                day_ms=lambda: time.time_ns() // 1_000_000 - self.back_ms,
            )
            try:
                async with asyncio.timeout(2 * _TIMEOUT_S):
                    await story(tunnels)
            finally:
                await tunnels.close()

        netns.call_inside(self.path, lambda: asyncio.run(main()))

    def run(self, *command: str) -> str:
        return run_in(self.path, *command)

    def links(self) -> list[str]:
        return [each["ifname"] for each in json.loads(self.run("ip", "-j", "link"))]

    def guarded(self) -> bool:
        return "covey_tunnels" in self.run("nft", "list", "tables")

    def row(self, generation: int = 0, *said: TunnelKey) -> PeerRow:
        """The row that managers send of this node itself."""
        return PeerRow(self.node_id, "127.0.0.1", "", said, generation)


@pytest.fixture
def host(tmp_path: Path) -> Iterator[LoopbackHost]:
    host = LoopbackHost(tmp_path)
    netns.create(host.path)
    host.run("ip", "link", "set", "lo", "up")
    try:
        yield host
    finally:
        for name in names.devices(host.node_id):
            pid = served_by(name)
            WireGuardGo().remove(name)
            if pid:
                os.waitpid(pid, 0)  # this process was its agent
        netns.delete(host.path)


def test_a_refused_step_is_repeated(host: LoopbackHost) -> None:
    network = EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(),))

    async def story(tunnels: NodeTunnels) -> None:
        host.make.denies = "create"
        for _ in range(2):
            with pytest.raises(TunnelFault, match="denies to create"):
                await tunnels.use(network)
        assert "denies to create" in tunnels.remarks()[0]
        host.make.denies = ""
        await tunnels.use(network)
        assert host.device in host.links()
        assert tunnels.remarks() == ()

    host.play(story)


def test_a_refused_removal_is_repeated(host: LoopbackHost) -> None:
    network = EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(),))

    async def story(tunnels: NodeTunnels) -> None:
        await tunnels.use(network)
        host.make.denies = "remove"
        with suppress(TunnelFault):  # or it was tried again by then
            await tunnels.drop("n")
        await until(lambda: not host.guarded())
        assert host.device not in host.links()
        assert not served_by(host.device)
        assert tunnels.remarks() == ()

    host.play(story, _OFTEN_S)


def test_an_agent_that_starts_with_an_error_keeps_its_keys_and_recovers(host: LoopbackHost) -> None:
    """Peers that are told of no keys would drop tunnels that work."""
    kept = keys.make(0)
    keys.save(host.keys, (kept,))
    network = EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(),))

    async def story(tunnels: NodeTunnels) -> None:
        host.run("ip", "link", "set", "lo", "mtu", "1300")
        with pytest.raises(TunnelFault, match="has an MTU of 1300"):
            await tunnels.reconcile([network])
        assert host.guarded(), "nothing comes in meanwhile"
        assert await tunnels.keys() == (kept.public(),)
        host.run("ip", "link", "set", "lo", "mtu", "1500")
        await until(lambda: host.device in host.links())

    host.play(story, _OFTEN_S)


def test_without_the_guard_nothing_is_built(host: LoopbackHost) -> None:
    network = EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(),))
    owner = subprocess.Popen(  # another program has a table of this name, and nobody else may change it
        ("nsenter", f"--net={host.path}", "nft", "-i"), stdin=subprocess.PIPE, stdout=subprocess.DEVNULL
    )
    assert owner.stdin is not None

    async def story(tunnels: NodeTunnels) -> None:
        await until(host.guarded)
        for _ in range(2):
            with pytest.raises(Unguarded, match="not be blocked on"):
                await tunnels.reconcile([network])
        assert host.device not in host.links()

    try:
        owner.stdin.write(b"add table inet covey_tunnels { flags owner; }\n")
        owner.stdin.flush()
        host.play(story)
    finally:
        owner.kill()
        owner.communicate()


def test_a_key_that_cannot_be_saved_is_not_used(host: LoopbackHost) -> None:
    network = EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(),))

    async def story(tunnels: NodeTunnels) -> None:
        await tunnels.use(network)
        (first,) = await tunnels.keys()
        host.keys.unlink()
        host.keys.mkdir()
        newer = replace_table(network, host.row(1))
        with pytest.raises(TunnelFault, match="cannot save the keys of this node's tunnels"):
            await tunnels.use(newer)
        assert await tunnels.keys() == (first,)
        host.run("ip", "link", "del", host.device)
        await until(lambda: host.device in host.links())
        assert served_by(host.device), "what stands is looked after all the same"
        assert await tunnels.keys() == (first,)
        host.keys.rmdir()
        (_, second) = await tunnels.keys((first,))
        assert second.generation == 1
        assert [each.generation for each in keys.load(host.keys)] == [0, 1]

    host.play(story, _OFTEN_S)


def replace_table(network: EncryptedNetwork, *peers: PeerRow) -> EncryptedNetwork:
    version = ClusterVersion(network.version.epoch, network.version.index + 1)
    return replace(network, version=version, peers=peers)


def test_keys_are_reported_though_their_caller_was_cancelled(host: LoopbackHost) -> None:
    """The start of a task can be cancelled at any moment."""
    network = EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(),))

    async def story(tunnels: NodeTunnels) -> None:
        hearing = asyncio.create_task(tunnels.keys(()))
        host.keys.parent.mkdir()
        os.mkfifo(host.keys)  # reading takes as long as we like
        starting = asyncio.create_task(tunnels.use(network))
        await asyncio.sleep(0.2)
        starting.cancel()
        with suppress(asyncio.CancelledError):
            await starting
        host.keys.write_bytes(b"")
        assert [each.generation for each in await asyncio.wait_for(hearing, _TIMEOUT_S)] == [0]

    host.play(story, _OFTEN_S)


def test_a_taken_port_is_named_and_other_networks_go_on(host: LoopbackHost) -> None:
    plain, secret = (
        Network(id="p", vni=8),
        Network(id="s", spec=NetworkSpec(options={"encrypted": ""}), vni=7),
    )

    def table(network: Network) -> NetworkTable:
        return NetworkTable(network.id, ClusterVersion(1, 1), peers=(host.row(),))

    async def story(tunnels: NodeTunnels) -> None:
        below = FakeNetworks()
        networks = TunnelledNetworks(below, tunnels)
        with netns.socket_inside(None, socket.AF_INET, socket.SOCK_DGRAM) as taken:
            taken.bind(("", limits.tunnel_port))
            await networks.learn(secret)
            with pytest.raises(
                TunnelFault, match=rf"UDP port {limits.tunnel_port} is taken by python.*\(pid"
            ):
                await networks.apply(table(secret))
            await networks.learn(plain)
            await networks.apply(table(plain))
            assert below.tables.keys() == {"p"}
            await networks.forget("p")
            assert "is taken by python" in networks.remarks()[0]
        await until(lambda: networks.remarks() == ())
        await networks.apply(table(secret))
        assert below.tables.keys() == {"s"}

    host.play(story, _OFTEN_S)


HOURS_MS = 3 * 3_600_000


@pytest.mark.parametrize("running", [True, False])
def test_a_node_whose_clock_is_set_back_gets_new_keys(host: LoopbackHost, running: bool) -> None:
    """With the old keys no peer would accept a handshake until the clock has caught up."""
    network = EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(3),))
    before: list[TunnelKey] = []

    async def begins(tunnels: NodeTunnels) -> None:
        await tunnels.reconcile([network])
        before.extend(await tunnels.keys(()))
        if running:
            host.back_ms = HOURS_MS
            await renewed(tunnels)

    async def renewed(tunnels: NodeTunnels) -> None:
        (key,) = await tunnels.keys(tuple(before))
        assert (key.generation, key.port) == (3, before[0].port)
        assert [each.public_key for each in keys.load(host.keys)] == [key.public_key]
        await until(lambda: public_key_of(host) == key.public_key)
        await asyncio.sleep(4 * _OFTEN_S)
        assert await tunnels.keys() == (key,), "once is enough"

    async def begins_again(tunnels: NodeTunnels) -> None:
        await tunnels.reconcile([network])
        await renewed(tunnels)

    host.play(begins, _OFTEN_S)
    if not running:
        host.back_ms = HOURS_MS
        host.play(begins_again, _OFTEN_S)


def public_key_of(host: LoopbackHost) -> str:
    config = WireGuardGo().read(names.device(host.node_id, 1))
    return config.public_key if config is not None else ""


def test_tunnels_at_rest_are_read_only_when_the_kernel_tells_of_a_change(
    host: LoopbackHost, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node_tunnels, "TUNNEL_CHECKS_PER_PASS", 1_000_000)

    async def is_unread() -> bool:
        reads = host.make.reads
        await asyncio.sleep(10 * _OFTEN_S)
        return host.make.reads == reads

    async def story(tunnels: NodeTunnels) -> None:
        await tunnels.use(EncryptedNetwork("n", 7, ClusterVersion(1, 1), (host.row(),)))
        for damage in (f"ip link del {host.device}", "nft flush ruleset"):
            while not await is_unread():
                pass
            host.run(*damage.split())
            await until(lambda: host.guarded() and host.device in host.links(), _TIMEOUT_S)

    host.play(story, _OFTEN_S)

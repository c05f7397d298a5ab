"""What a node says when its host is no longer as it has told, and why no host can join a cluster of one."""

import asyncio
from itertools import chain, repeat
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any

import pytest

from agent import host_changes
from agent.host_changes import ADDRESS_GRACE_S, AddressWatch, report_resources
from agent.network.host_problems import gateway_overlaps
from agent.session.events import ResourcesChanged
from covey.model.nodes import node_config
from covey.model.nodes.address_conditions import address_conditions
from covey.model.nodes.conditions import EFFECT_RANK_LAST, EFFECT_UNREACHABLE
from covey.model.nodes.node_config import NodeConfig
from covey.model.specs import Resources
from covey.model.states import NodeRole
from node import moves
from node.daemon import Daemon
from node.processes import Processes
from node.settings import DaemonSettings, load
from tests.support.waiting import until

A, B, PUBLIC = "192.0.2.1", "198.51.100.1", "203.0.113.7"


def config(advertise: str = A, data: str = A, **more: Any) -> NodeConfig:
    return NodeConfig("", "", role=NodeRole.MANAGER, advertise_address=advertise, data_address=data, **more)


@pytest.mark.parametrize(
    ("node", "has", "flags", "effect"),
    [
        (config(), {B}, "--advertise-addr", EFFECT_UNREACHABLE),
        (config(listen_address=A), {B}, "--advertise-addr", EFFECT_UNREACHABLE),
        (config(data=B, advertise_is_local=True), {A}, "--data-path-addr", EFFECT_UNREACHABLE),
        (config(data=B, advertise_is_local=True), {B}, "--advertise-addr", EFFECT_RANK_LAST),
        (config(listen_address=B), {A}, "--listen-addr", EFFECT_RANK_LAST),
        (config(PUBLIC, PUBLIC, local_data_address=A), {B}, "--data-path-addr", EFFECT_UNREACHABLE),
    ],
)
def test_a_lost_address_names_its_flag(node: NodeConfig, has: set[str], flags: str, effect: str) -> None:
    (found,) = address_conditions(node, has.__contains__)
    assert found.remedy.endswith(f"covey node set-address {flags} ADDRESS")
    assert found.effect == effect


@pytest.mark.parametrize("node", [config(), config(PUBLIC), config(PUBLIC, PUBLIC, local_data_address=A)])
def test_a_translated_address_is_not_missed(node: NodeConfig) -> None:
    assert address_conditions(node, {A}.__contains__) == ()


def test_an_address_may_be_gone_for_a_moment_but_not_from_the_start() -> None:
    has = set[str]()
    watch = AddressWatch(config(), has.__contains__)
    assert watch.conditions()
    for now_s, there, reported in ((0, True, False), (1, False, False), (ADDRESS_GRACE_S, False, True)):
        has.clear()
        has.update([A] * there)
        watch.check(now_s)
        assert bool(watch.conditions()) is reported


def test_resources_are_reported_when_they_really_change(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host_changes, "RESOURCES_CHECK_S", 0)
    read = [
        Resources(nano_cpus=cpus, memory_bytes=memory) for cpus, memory in ((2, 1010), (2, 1030), (4, 1030))
    ]
    left, posted = read[::-1], list[ResourcesChanged]()
    with pytest.raises(IndexError):
        asyncio.run(report_resources(Resources(nano_cpus=2, memory_bytes=1000), left.pop, posted.append))
    assert [each.resources for each in posted] == read[1:]


def test_a_node_takes_the_new_name_of_its_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    names = chain(("old", "not valid"), repeat("new"))
    monkeypatch.setattr("node.moves.socket", SimpleNamespace(gethostname=lambda: next(names)))
    monkeypatch.setattr(moves, "HOST_CHECK_S", 0.001)
    left = ["new", "not valid"]

    def read_node_name() -> str:
        return load(Path("/dev/null"), {"node_name": left.pop()}).node_name

    async def main() -> None:
        settings = DaemonSettings(state_dir=str(tmp_path), run_dir=str(tmp_path), node_name="old")
        daemon = Daemon(settings, Processes({}, {}), [], {}, Random(1))
        following = asyncio.create_task(moves.follow_host(daemon, read_node_name))
        await until(lambda: node_config.load(tmp_path / "host.json").node_name == "new")
        following.cancel()

    asyncio.run(main())


def test_no_host_can_join_a_manager_on_loopback_or_another_port() -> None:
    assert not config().join_refusal
    assert "the address 127.0.0.1" in config("127.0.0.1", "127.0.0.1").join_refusal
    assert "port 5000" in config(control_port=5000).join_refusal
    assert config(listen_address="127.0.0.1").join_refusal.endswith("ADDRESS:2377 --listen-addr ADDRESS")


def test_a_gateway_subnet_in_the_range_of_tailscale_is_named() -> None:
    routes = [("0.0.0.0/0", "eth0"), ("100.101.102.103/32", "tailscale0"), ("fd7a::/48", "tailscale0")]
    (problem,) = gateway_overlaps("100.64.0.0/16", routes)
    assert "100.64.0.0/10 on tailscale0" in problem.text
    assert not gateway_overlaps("192.168.240.0/20", routes)

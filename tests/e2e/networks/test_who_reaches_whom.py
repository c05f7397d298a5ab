"""Who reaches whom in a new cluster, whose ingress network is closed, and with allow lists.

`TRUTH` is what Covey promises. `public` publishes its port 81 for everybody, and `limited` publishes 81 in the mesh and
83 in host mode, for the host outside only. Nobody publishes 82.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_address
from itertools import product
from pathlib import Path
from socket import AF_INET, AF_INET6

import pytest

from devcluster import nodes
from devcluster.paths import OUTSIDE, address_of, ipv6_of
from tests.support.clusters.dev_cluster import READY_AT_ONCE, DevCluster
from tests.support.clusters.managers import several_managers
from tests.support.networks import kernel_view
from tests.support.networks.echoes import Echoes, ask, connects

pytestmark = pytest.mark.root

TRUTH = {  # of a task, a node, and the host outside; None where the way does not exist
    "public task, published target": (True, True, None),
    "public task, other port": (False, True, None),
    "limited task, published target": (False, True, None),
    "limited task, other port": (False, True, None),
    "public port": (True, True, True),
    "limited port": (False, False, True),
    "limited port in host mode": (False, False, True),
    "limited port on loopback": (None, True, None),
    "limited port in host mode on loopback": (None, True, None),
}
KINDS = ("task", "node", "outside")
PUBLIC, LIMITED, HOST_MODE = 8201, 8202, 8203
LISTED = f"{address_of(OUTSIDE)},{ipv6_of(OUTSIDE)}"
SILENCE_S = 0.6
Truth = dict[str, tuple[bool | None, ...]]


def published(port: int, target: int, *more: str) -> list[str]:
    return [
        "--publish=" + ",".join((f"published={port}", f"target={target}", f"protocol={each}", *more))
        for each in ("tcp", "udp")
    ]


def create(dev: DevCluster, *placement: str) -> None:
    limited = *published(LIMITED, 81), *published(HOST_MODE, 83, "mode=host"), f"--allow-from={LISTED}"
    dev.create("public", *placement, *READY_AT_ONCE, *published(PUBLIC, 81), dev.tools)
    dev.create("limited", *placement, *READY_AT_ONCE, *limited, dev.tools)


def tasks(dev: DevCluster, service: str) -> list[Path]:
    return [dev.paths.run(task.node) / "netns" / task.id for task in dev.running(service)]


def ingress_address(task: Path, family: int) -> str:
    found = kernel_view.addresses(task, AF_INET6 if family == 6 else AF_INET)
    addresses = (each.partition("/")[0] for each, link in found.items() if link == "eth0")
    (address,) = (each for each in addresses if not ip_address(each).is_link_local)
    return address


def destinations(dev: DevCluster, family: int) -> Iterator[tuple[str, str, int]]:
    """Each row of the table with the addresses and ports that it can mean."""
    for service in ("public", "limited"):
        for address in (ingress_address(task, family) for task in tasks(dev, service)):
            yield f"{service} task, published target", address, 81
            yield f"{service} task, other port", address, 82
    for address in map(ipv6_of if family == 6 else address_of, dev.config.nodes):
        yield "public port", address, PUBLIC
        yield "limited port", address, LIMITED
        yield "limited port in host mode", address, HOST_MODE
    if family == 4:  # ::1 is refused where bridged frames are filtered
        yield "limited port on loopback", "127.0.0.1", LIMITED
        yield "limited port in host mode on loopback", "127.0.0.1", HOST_MODE


def contradictions(dev: DevCluster, truth: Truth, family: int) -> list[str]:
    origins = [("task", each) for each in tasks(dev, "caller")]
    origins += [
        *(("node", dev.paths.netns(each)) for each in dev.config.nodes),
        ("outside", dev.paths.netns(OUTSIDE)),
    ]
    servers = {each.name: each for service in ("public", "limited") for each in tasks(dev, service)}
    assert len(origins) == len(servers) + 1 == 2 * len(dev.config.nodes) + 1
    with Echoes(servers, (81, 82, 83), family) as echoes, ThreadPoolExecutor(48) as pool:

        def check(origin: tuple[str, Path], to: tuple[str, str, int], protocol: str) -> str:
            (kind, path), (row, address, port) = origin, to
            if (expected := truth[row][KINDS.index(kind)]) is None:
                return ""
            answer = ask(path, protocol, address, port, echoes, 15 if expected else SILENCE_S)
            wrong = bool(answer.by) is not expected
            return f"{kind} {path.name}, {protocol} to {row} at {address}: {answer}" if wrong else ""

        questions = product(origins, destinations(dev, family), ("tcp", "udp"))
        return list(filter(None, pool.map(lambda each: check(*each), questions)))


@pytest.mark.campaign
@pytest.mark.timeout(600)
def test_the_table_holds_after_a_rollout_and_a_reboot() -> None:
    with several_managers("who", managers=1, workers=1) as dev:

        def holds(truth: Truth = TRUTH) -> None:
            for service in ("caller", "public", "limited"):
                dev.until_ready(service)
            assert not [each for family in (4, 6) for each in contradictions(dev, truth, family)]

        def until_nodes_filter(*, closed: bool) -> None:
            def following() -> set[bool]:
                return {"map public" in dev.exec(node, "nft", "list", "ruleset") for node in dev.config.nodes}

            dev.until("all nodes to follow the setting", lambda: following() == {closed})

        dev.replace_ingress("--ipv6")
        create(dev, "--mode=global")
        dev.create("caller", "--mode=global", *published(8204, 84), dev.tools)
        holds()
        for service in ("public", "limited"):
            dev.covey("service", "update", "--force", service)
        holds()
        for node in dev.config.nodes:
            dev.kill(node, "agent")
        dev.power_on()
        holds()
        nodes.power_loss(dev.paths, "w1")
        dev.power_on()
        holds()
        dev.until_audit_is_clean()

        assert "Ingress network: open" in dev.covey("cluster", "update", "--ingress", "open")
        until_nodes_filter(closed=False)
        holds(TRUTH | {row: (True, True, None) for row in TRUTH if " task, " in row})
        dev.covey("cluster", "update", "--ingress", "closed")
        until_nodes_filter(closed=True)
        holds()


def test_a_task_reaches_only_what_is_public_and_a_list_changes_at_once(dev: DevCluster) -> None:
    create(dev)
    (public,), (limited,) = tasks(dev, "public"), tasks(dev, "limited")
    outside, node = dev.paths.netns(OUTSIDE), address_of(dev.running("limited")[0].node)

    def admitted() -> list[int]:
        return [port for port in (LIMITED, HOST_MODE) if connects(outside, node, port, SILENCE_S)]

    with Echoes({"public": public, "limited": limited}, (81, 82, 83)) as echoes:
        assert ask(limited, "tcp", ingress_address(public, 4), 81, echoes).by == "public"
        assert ask(limited, "tcp", ingress_address(public, 4), 82, echoes).failure == "refused"
        assert ask(public, "tcp", ingress_address(limited, 4), 81, echoes).failure == "refused"
        assert [ask(outside, "tcp", node, port, echoes).by for port in (LIMITED, HOST_MODE)] == [
            "limited"
        ] * 2
        dev.covey("service", "update", "--detach", "--allow-from", "198.51.100.0/24", "limited")
        dev.until_none("ports that admit the client", admitted)
        assert ask(dev.paths.netns(dev.running("limited")[0].node), "tcp", "127.0.0.1", HOST_MODE, echoes).by
    assert tasks(dev, "limited") == [limited], "the list replaces no task"

"""Wrong clocks, reloaded firewalls and killed conmons on a real cluster, with the remedies of the docs."""

import os
import re
import shlex
import signal
import socket
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.identity import node_identity
from covey.io import netns
from covey.model.nodes.conditions import CLOCK_OFF, in_effect
from covey.model.states import TaskState
from devcluster import namespaces, nodes, queries
from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.expiry import boot, own_clocks, set_clock
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.clusters.rejoining import INFO, ids_and_labels, join_command, until_ready
from tests.support.commands import warm_covey
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.traffic.service_under_load import ServiceUnderLoad

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

HOUR_S, DAY_S = 3_600, 86_400
NODES = ("m1", "w1", "w2")


@pytest.fixture
def clocks() -> Iterator[SeveralManagers]:
    """A cluster whose nodes have clocks of their own."""
    with own_clocks(), several_managers("ck", managers=1, workers=2) as made:
        yield made


def until_off(dev: DevCluster, *names: str) -> None:
    def off() -> list[str]:
        found = in_effect(dev.call(lambda client: client.nodes()))
        return [each.place for each in found if each.condition.kind == CLOCK_OFF]

    dev.until(f"the clocks of {names} alone to be off", lambda: off() == list(names))


def until_renewed(dev: DevCluster, node: str) -> None:
    """Set a node's clock ahead, and wait until it has a certificate from more than a month in the future."""

    def is_from_the_future() -> bool:
        own = node_identity.load(dev.paths.state(node) / "identity")
        return own is not None and own.not_before_ns > time.time_ns() + 30 * DAY_S * 10**9

    set_clock(dev, node, 75 * DAY_S)
    dev.until(f"a certificate from the future on {node}", is_from_the_future, 180)


def test_a_clock_that_is_off_ranks_its_node_last_until_it_is_corrected(clocks: SeveralManagers) -> None:
    dev = clocks
    for wrong, ahead_s, words in (("w1", -3 * HOUR_S, "3 hours behind"), ("m1", 20 * 60, "20 minutes ahead")):
        set_clock(dev, wrong, ahead_s)
        until_off(dev, wrong)
        assert CLOCK_OFF in dev.covey("node", "ls")
        assert words in dev.covey("node", "inspect", "--pretty", wrong)
        dev.create(f"spread-{wrong}", "--replicas", "3", f"{dev.web}:1")
        assert wrong not in dev.spread(f"spread-{wrong}")
        dev.create(f"bound-{wrong}", "--constraint", f"node.hostname=={wrong}", f"{dev.web}:1")
        set_clock(dev, wrong, 0)
        until_off(dev)
    dev.until_audit_is_clean()


def test_a_cluster_goes_on_after_its_clocks_were_months_ahead(clocks: SeveralManagers) -> None:
    dev, before = clocks, ids_and_labels(clocks)
    until_renewed(dev, "m1")
    dev.create("web", "--replicas", "3", f"{dev.web}:1")
    containers = dev.processes("web")
    set_clock(dev, "m1", 0)
    dev.kill_manager("m1")
    dev.until("the manager to renew", lambda: "Problem" not in dev.covey(*INFO, node="m1"))
    until_ready(dev, *NODES)
    assert dev.processes("web") == containers

    # The worker takes such a certificate only if its clock is wrong too. TLS keeps the true time here, so it must have
    # renewed before the coveyd of m1 does.
    dev.kill("m1", "node", signal.SIGSTOP)
    set_clock(dev, "m1", 75 * DAY_S)
    until_renewed(dev, "w1")
    dev.kill("m1", "node", signal.SIGCONT)
    until_renewed(dev, "m1")
    for node in ("m1", "w1"):
        set_clock(dev, node, 0)
    nodes.power_loss(dev.paths, "w1")
    boot(dev, "w1")
    assert "is not valid before" in dev.covey(*INFO, node="w1")
    warning = "gave w1 a certificate that is not valid before"
    dev.until("`node ls` to say why", lambda: warning in errors_of(dev, "node", "ls"))
    assert "rejoined" in dev.covey(*join_command(dev), node="w1")
    until_ready(dev, *NODES)
    assert ids_and_labels(dev) == before
    dev.covey("service", "update", "--force", "web", timeout_s=180)
    dev.until_audit_is_clean()


def errors_of(dev: DevCluster, *arguments: str) -> str:
    return warm_covey.run(
        arguments, os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}, 60
    ).stderr


def test_failed_joins_leave_no_node_and_a_cluster_from_the_future_can_be_joined(
    clocks: SeveralManagers,
) -> None:
    dev = clocks
    for node in ("w2", "w1", "m1"):
        dev.covey("leave", "--force", node=node)
    set_clock(dev, "m1", 9 * HOUR_S)
    dev.covey("init", "--advertise-addr", address_of("m1"), node="m1")
    join = join_command(dev)
    assert re.search(r"clock of this host says 20.* manager's .*20", dev.refused(*join, node="w1"))
    set_clock(dev, "m1", 0)
    dev.until("the manager to renew", lambda: "Problem" not in dev.covey(*INFO, node="m1"))

    set_clock(dev, "w1", -3 * HOUR_S)
    assert re.search(r"clock of this host says 20.* manager's .*20", dev.refused(*join, node="w1"))
    as_manager = shlex.split(dev.covey("join-token", "manager").strip().splitlines()[-1])[1:]
    with netns.socket_inside(dev.paths.netns("w2"), socket.AF_INET, socket.SOCK_STREAM) as other_program:
        other_program.bind(("0.0.0.0", 2377))
        other_program.listen()
        assert "2377" in dev.refused(*as_manager, node="w2")
    assert len(ids_and_labels(dev)) == 1

    set_clock(dev, "w1", 0)
    for node in ("w1", "w2"):
        dev.covey(*join, node=node)
    until_ready(dev, *NODES)


def test_a_saved_firewall_loads_at_any_time(dev: DevCluster, tmp_path: Path) -> None:
    page = (ROOT / "docs/how-to/fit-the-network-of-hosts.md").read_text()
    (block,) = (each["text"] for each in BLOCK.finditer(page) if "nft list ruleset" in each["text"])
    save, load = block.replace("/etc/nftables.conf", str(tmp_path / "nftables.conf")).splitlines()

    def on_w1(command: str) -> str:
        return namespaces.run(dev.paths.netns("w1"), ["sh", "-c", command])

    def until_all_is_well() -> None:
        dev.until_ready("web")
        dev.until_audit_is_clean()
        for port in (8080, 8081) * 3:
            dev.until(f"port {port}", lambda port=port: dev.answers("w1", port))
        assert "tcp dport 23 drop" in on_w1("nft list table inet theirs")

    dev.covey("network", "create", "--ipv6", "--opt", "encrypted", "safe")
    ports = ("--publish", "8080:80", "--publish", "published=8081,target=80,mode=host")
    dev.create("web", "--mode", "global", "--network", "safe", *ports, f"{dev.web}:1")
    on_w1("nft 'table inet theirs { chain in { type filter hook input priority 0; tcp dport 23 drop; }; }'")
    try:
        on_w1(save)
        tables = set(re.findall(r"table \w+ covey_(\w+)", (tmp_path / "nftables.conf").read_text()))
        assert {
            "mesh",
            "gateway",
            "gateway6",
            "underlay",
            "invalid",
            "tunnels",
            "blocked",
            "transit",
        } <= tables
        dev.covey("service", "update", "--force", "web", timeout_s=180)  # what was saved is stale now
        on_w1(load)
        until_all_is_well()

        nodes.power_loss(dev.paths, "w1")
        with pytest.MonkeyPatch.context() as patch:  # as at boot: before coveyd starts
            coveyd = nodes.coveyd
            patch.setattr(
                nodes, "coveyd", lambda *where: ["sh", "-c", f'{load} && exec "$@"', "-", *coveyd(*where)]
            )
            boot(dev, "w1")
        dev.until_agents_answer()
        until_all_is_well()
    finally:
        on_w1("nft 'add table inet theirs; delete table inet theirs'")


@pytest.mark.alone
def test_tasks_whose_conmon_is_killed_are_replaced_without_losing_a_request(dev: DevCluster) -> None:
    service = ServiceUnderLoad(dev, 6)
    service.begin()

    def kill_conmon(node: str) -> str:
        task = next(each for each in dev.running("web") if each.node == node)
        os.kill(
            int((dev.paths.state(node) / "containers" / task.id / "conmon.pid").read_text()), signal.SIGKILL
        )
        return task.id

    def until_replaced(id: str) -> None:
        def ended() -> list[queries.TaskLine]:
            return [each for each in dev.tasks("web") if each.id == id and each.state is TaskState.FAILED]

        (task,) = dev.until("the task to fail", ended)
        assert "conmon" in task.error
        dev.until_ready("web")

    with service.load(40) as load, load.phase("conmon is killed"):
        until_replaced(kill_conmon("w1"))
    service.lose_nothing(load)

    nodes.pause(dev.paths, "w2", "agent")
    unwatched = kill_conmon("w2")
    dev.kill("w2", "agent")
    until_replaced(unwatched)
    assert "conmon" in dev.covey("service", "ps", "--no-trunc", "web")
    dev.until_audit_is_clean()

"""A cluster of the last release is upgraded node by node under load, and nobody who uses it notices."""

import json
import os
import re
import signal
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from http.client import HTTPException
from pathlib import Path

import pytest

from covey.client.cluster import ClusterClient
from covey.client.host import Host
from covey.client.views import Reachability
from covey.feature_level import FEATURE_LEVEL
from covey.version import find_version
from devcluster import members, namespaces, nodes, queries
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import SHORT_DELAYS
from tests.support.clusters.managers import MANAGERS, SeveralManagers, several_managers
from tests.support.data.backups import PASSWORD
from tests.support.data.standbys import until_sent
from tests.support.faults.ledger import Writer, numbers
from tests.support.faults.prober import addresses_of
from tests.support.releases.released import ROOT, Release
from tests.support.routes.route_clients import RouteClient
from tests.support.traffic.service_under_load import ServiceUnderLoad, cpu_weight

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

PAUSE_MS = 40
RULE = re.compile(r'comment "(coveyd? [^"]+)" # handle (\d+)')
MODULES = ("node", "manager", "agent", "agent.dns")
COUNT_STARTS = ("sh", "-c", "echo >>/data/starts; echo start $(wc -l </data/starts); exec idle")
SINGLE = ("running", "stopped")
ROUTE = "http://routed.localhost"
GUARDED, LOGIN = "http://guarded.localhost", "ada:a-password"
STACK = """
services:
  reader:
    image: {tools}
    command: sh -c 'cat /run/secrets/key; exec idle'
    secrets: [key]
    deploy: {{mode: global, update_config: {{parallelism: 0, monitor: 1s}}}}
secrets:
  key: {{file: ./key}}
"""


@pytest.fixture
def release(tmp_path: Path) -> Release:
    return Release(tmp_path / "released")


@pytest.fixture
def dev(release: Release) -> Iterator[SeveralManagers]:
    """Three managers and two workers, all of the released version."""
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("u", workers=2, btrfs=("w1:1g", "w2:1g")))
        yield dev


@pytest.mark.usefixtures("quick_commands")
@pytest.mark.alone
def test_a_worker_and_then_the_only_manager_are_upgraded(release: Release) -> None:
    with ExitStack() as stack:
        with release.for_new_nodes():
            dev = stack.enter_context(several_managers("u", managers=1))
        service = ServiceUnderLoad(dev, replicas=2)
        service.begin()
        with service.load(PAUSE_MS, connections=6) as load:
            for node in ("w1", "m1"):
                with load.phase(f"upgrade of {node}"):
                    _upgrade(dev, release, node)
        service.lose_nothing(load)
        _use_a_secret(dev)


@pytest.mark.campaign
@pytest.mark.alone
def test_a_released_cluster_is_upgraded_node_by_node(dev: SeveralManagers, release: Release) -> None:
    service = ServiceUnderLoad(dev, replicas=5)
    service.begin()
    dev.create("keeper", "--network", "net1", "--mount", "source=kept,target=/data", dev.tools, *COUNT_STARTS)
    _deploy_stack(dev, release)
    _hold_at_a_canary(dev, release)
    _guard_a_route(dev, release)
    _back_up(dev, release)
    _run_single_containers(dev, release)
    _run_a_sidecar_at_a_fixed_address(dev, release)
    _remove_a_volume(dev, release)
    _keep_a_standby(dev, release)
    _record_usage(dev)
    assert not any(_is_new(dev, release, node) for node in dev.config.nodes)
    containers = dev.processes("web") | dev.processes("client")
    host = Host(dev.paths.socket("m1"))

    with (
        service.load(PAUSE_MS, connections=12) as load,
        Writer(host, f"{dev.web}:1", seed=1, replicas_max=0) as writer,
        _requests_to_the_route(dev),
    ):
        with load.phase("upgrade of w1"):
            _upgrade(dev, release, "w1")
        _use(dev)  # an old leader, with an agent of each version
        _write_for_the_standby(dev, "old-leader")
        last = dev.leader()
        for node in (node for node in MANAGERS if node != last):
            with load.phase(f"upgrade of {node}"):
                _upgrade(dev, release, node)
        _depose(dev, last)
        assert not _is_new(dev, release, last)
        _use(dev)  # a new leader, with a manager and agents of the old version
        _write_for_the_standby(dev, "new-leader")
        _change_stack(dev, last, "second-password")
        for node in (last, "w2"):
            with load.phase(f"upgrade of {node}"):
                _upgrade(dev, release, node)
        _use_a_secret(dev)

    print(f"{writer.ledger.acknowledged} changes, {writer.ledger.unanswered} without an answer")
    there = traces.all_containers(dev.paths, dev.config.nodes)
    assert {id: there.get(id) for id in containers} == containers, "the same processes"
    assert not writer.ledger.differences(numbers(host)), "what was acknowledged is there, and nothing else"
    assert writer.ledger.acknowledged > 20
    service.lose_nothing(load)
    words = ("-m", "covey.cli", "service", "ls", "--format", "json")
    listed = json.loads(release.run(*words, COVEY_HOST=f"unix://{dev.paths.socket('m1')}"))
    assert {"web", "client"} <= {service["name"] for service in listed}, "an old program reads it"
    _go_on_with_what_the_release_left(dev)


def _go_on_with_what_the_release_left(dev: SeveralManagers) -> None:
    _until_the_ingress_network_is_closed(dev)
    _stay_with_data(dev)
    _promote_the_canary(dev)
    _pass_the_guard(dev)
    _restore_the_backup(dev)
    _start_the_single_containers(dev)
    _replace_the_owner_of_the_sidecar(dev)
    assert "former" in dev.covey("stats", "--since", "1h")
    _restore_the_volume(dev)
    _move_to_the_standby(dev)
    _return_to_the_first_release(dev)


def _upgrade(dev: SeveralManagers, release: Release, node: str) -> None:
    rules, containers = _rules(dev, node), traces.containers(dev.paths, node)
    assert rules
    versions = _versions(dev)
    assert versions[node] == release.version
    versions[node] = find_version(ROOT)
    # It must be back within `agent_restart_grace_ms`. A real host does not share its processors with the other nodes.
    with cpu_weight(dev.paths.cgroup(node), len(dev.config.nodes) - 1):
        _restart(dev, node)
        dev.until(f"the new version of {node} alone", lambda: _versions(dev) == versions)
    dev.until(f"{node} to run the new code", lambda: _is_new(dev, release, node))
    dev.until(f"{node} to apply its network tables", lambda: _follows(dev, node))
    assert traces.containers(dev.paths, node) == containers, dev.covey("service", "ps", "web", "client")
    assert _rules(dev, node) == rules, "firewall rules were replaced"
    saved = "flush ruleset\n" + namespaces.run(dev.paths.netns(node), ["nft", "list", "ruleset"])
    namespaces.run(dev.paths.netns(node), ["nft", "--check", "-f", "-"], given=saved)


def _versions(dev: SeveralManagers) -> dict[str, str]:
    listed = dev.covey("node", "ls", "--format", "{{.Hostname}}={{.EngineVersion}}")
    return dict(each.split("=") for each in listed.split())


def _restart(dev: SeveralManagers, node: str) -> None:
    """Do as `systemctl restart coveyd` does; wait until the node takes part again."""
    dev.kill(node, "node", signal.SIGTERM)
    dev.until(f"the end of {node}'s coveyd", lambda: not nodes.coveyd_runs(dev.paths, node))
    nodes.boot(dev.paths, node)
    nodes.wait_for_answer(dev.paths, node)
    if node in dev.config.manager_nodes:  # after a quick restart, the others have not missed it yet
        dev.until(f"{node}'s manager to know a leader", lambda: queries.leader(dev.paths, node))
    dev.until("all managers to answer", lambda: _answering(dev) == set(dev.config.manager_nodes))
    dev.until("all nodes to be ready", lambda: queries.ready(dev.paths) >= set(dev.config.nodes))


def _depose(dev: SeveralManagers, leader: str) -> None:
    """Freeze the leader until another manager is elected."""
    other = next(node for node in MANAGERS if node != leader)
    nodes.pause(dev.paths, leader, "manager")
    try:
        dev.until("another leader", lambda: queries.leader(dev.paths, other) not in ("", leader))
    finally:
        nodes.resume(dev.paths, leader)
    dev.until("all managers to answer", lambda: _answering(dev) == set(MANAGERS))
    dev.until("all nodes to follow", lambda: all(_follows(dev, node) for node in dev.config.nodes))


def _answering(dev: SeveralManagers) -> set[str]:
    """The managers that take part, as one of them says."""
    return {name for name, each in dev.managers().items() if each.reachability is Reachability.REACHABLE}


def _follows(dev: SeveralManagers, node: str) -> bool:
    """Whether a node has said, since it came back, that the newest tables of its networks are in force."""
    shown = json.loads(dev.covey("network", "inspect", "--verbose", "net1", "ingress"))
    found = [each for network in shown for each in network["nodes"] if each["node_name"] == node]
    return len(found) == 2 and all(each["connected"] and each["behind_entries"] == 0 for each in found)


def _is_new(dev: SeveralManagers, release: Release, node: str) -> bool:
    """Whether all processes of a node are there, and run this code."""
    wanted = [module for module in MODULES if module != "manager" or node in MANAGERS]
    found = {module: members.processes_of_module(dev.paths, node, module) for module in wanted}
    return all(found.values()) and not any(release.runs(pid) for pids in found.values() for pid in pids)


def _rules(dev: SeveralManagers, node: str) -> list[tuple[str, str]]:
    """The rules that lead to the chains of published ports: each one's digest, and the number it got when it was made.

    A packet that passes while such a rule is replaced would not be translated.
    """
    listing = ["nft", "-a", "list", "chain", "ip", "covey_mesh", "prerouting"]
    return RULE.findall(namespaces.run(dev.paths.netns(node), listing))


def _use(dev: SeveralManagers) -> None:
    """Have every node start a task, find them all by name from every node, and stop them."""
    before = traces.all_containers(dev.paths, dev.config.nodes)
    attached = before.keys() & _tasks_with_namespaces(dev)  # a sidecar has no namespace of its own
    dev.create("mixed", "--mode", "global", "--network", "net1", "--drain-time", "0s", f"{dev.web}:1")
    for client in dev.running("client"):
        known = partial(addresses_of, before[client.id], "tasks.mixed")
        dev.until(
            f"all addresses on {client.node}", lambda known=known: len(known()) == len(dev.config.nodes)
        )
    dev.covey("service", "rm", "mixed")
    dev.until("its tasks to go", lambda: attached == _tasks_with_namespaces(dev))


def _deploy_stack(dev: SeveralManagers, release: Release) -> None:
    """Deploy a stack with a secret, by the released command."""
    dev.until("the release's level", lambda: dev.call(ClusterClient.cluster).feature_level == release.level)
    deploy = ("-m", "covey.cli", "stack", "deploy", "-c", str(_stack(dev)), "shop")
    release.run(*deploy, COVEY_HOST=f"unix://{dev.paths.socket('m1')}")


def _hold_at_a_canary(dev: SeveralManagers, release: Release) -> None:
    """Leave a service with a route in the middle of an update, by the released command."""
    covey = partial(release.run, "-m", "covey.cli", "service", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
    options = ("--route", ROUTE, "--update-canary", "1", "--drain-time", "0s", *SHORT_DELAYS)
    covey("create", "--name", "routed", *options, f"{dev.web}:1")
    covey("update", "--image", f"{dev.web}:2", "routed")


def _promote_the_canary(dev: SeveralManagers) -> None:
    """The update has held through the upgrade, and the proxies that the release started follow its end."""
    assert len(dev.running("routed")) == 2
    dev.covey("service", "promote", "routed")
    dev.until_ready("routed")
    for node in dev.config.nodes:
        ask = partial(dev.exec, node, "curl", "-sS", ROUTE)
        dev.until(f"the route on {node}", lambda ask=ask: all("version=2" in ask() for _ in range(3)))


@contextmanager
def _requests_to_the_route(dev: SeveralManagers) -> Iterator[None]:
    """Ask each node's proxy again and again. None may fail."""
    over, answered = threading.Event(), "answered"
    outcomes = {node: list[str]() for node in dev.config.nodes}

    def ask(node: str) -> str:
        try:
            reply = RouteClient(dev.paths.netns(OUTSIDE), address_of(node), dev.paths.root).get(ROUTE)
        except (OSError, HTTPException) as error:
            return repr(error)
        return answered if reply.status == 200 else repr(reply)

    def keep_asking(node: str) -> None:
        while not over.wait(0.2):
            outcomes[node].append(ask(node))

    dev.until("the route on all nodes", lambda: set(map(ask, outcomes)) == {answered})
    with ThreadPoolExecutor(len(outcomes)) as pool:
        asking = pool.map(keep_asking, outcomes)
        try:
            yield
        finally:
            over.set()
        list(asking)
    for node, each in outcomes.items():
        assert set(each) == {answered}, node
        assert dev.paths.log(node).read_text().count("replacing HAProxy") == 1, "as the upgrade notes say"


def _run_single_containers(dev: SeveralManagers, release: Release) -> None:
    """Leave one running and one stopped, each with a line in a volume, by the released command."""
    covey = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
    for name in SINGLE:
        covey("run", "--detach", f"--name={name}", "--volume=/data", dev.tools, *COUNT_STARTS)
        dev.until(f"the start of {name}", lambda name=name: "start 1" in dev.covey("logs", name))
    covey("stop", "-t", "0", "stopped")


def _start_the_single_containers(dev: SeveralManagers) -> None:
    assert dev.covey("exec", "running", "cat", "/data/starts") == "\n"
    dev.covey("stop", "-t", "0", "running")
    dev.covey("start", *SINGLE)
    dev.until("their second starts", lambda: all("start 2" in dev.covey("logs", name) for name in SINGLE))


def _run_a_sidecar_at_a_fixed_address(dev: SeveralManagers, release: Release) -> None:
    covey = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
    covey("network", "create", "--subnet", "10.55.0.0/24", "--ip-range", "10.55.0.128/25", "home")
    create = partial(covey, "service", "create", *SHORT_DELAYS, "--name")
    create("owner", "--network", "name=home,ip=10.55.0.10", dev.tools)
    create("sidecar", "--network-of", "owner", f"{dev.web}:1")


def _replace_the_owner_of_the_sidecar(dev: SeveralManagers) -> None:
    """The sidecar answers at the fixed address after the upgrade, and follows its owner's next task."""
    ask = partial(dev.covey, "exec", "owner", "sh", "-c", "timeout 5 wget -qO- http://10.55.0.10/ 2>&1; true")
    assert "version=1" in ask()
    dev.covey("service", "update", "--force", "owner")
    dev.until("the sidecar", lambda: "version=1" in ask())


def _remove_a_volume(dev: SeveralManagers, release: Release) -> None:
    """Leave a volume with a file in the trash of a worker, by the released command and agent."""
    covey = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
    covey("volume", "create", "--node", "w2", "trashed")
    (dev.paths.state("w2") / "volumes/trashed/data/note").write_text("from the trash")
    covey("volume", "rm", "trashed")


def _restore_the_volume(dev: SeveralManagers) -> None:
    dev.covey("trash", "restore", "trashed")
    assert (
        dev.covey("run", "--rm", "--volume=trashed:/data", dev.tools, "cat", "/data/note") == "from the trash"
    )


def _keep_a_standby(dev: SeveralManagers, release: Release) -> None:
    """Have w2 keep a standby of a volume on w1, by the released command."""
    covey = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
    covey("volume", "create", "--node", "w1", "mirrored")
    options = ("--standby", "5s", "--mount", "source=mirrored,target=/data", *SHORT_DELAYS)
    covey("service", "create", "--name", "mirrored", *options, dev.tools)
    _write_for_the_standby(dev, "before")


def _write_for_the_standby(dev: SeveralManagers, name: str) -> None:
    """Wait until a new file has reached the standby's disk."""
    (dev.paths.volumes("w1") / "mirrored/data" / name).touch()
    until_sent(dev)
    assert list(dev.paths.volumes("w2").glob(f".standby/mirrored/*/data/{name}"))


def _move_to_the_standby(dev: SeveralManagers) -> None:
    assert "that node keeps the standby" in dev.covey("volume", "move", "mirrored", "--to", "w2")
    dev.until_ready("mirrored")
    assert dev.covey("exec", "mirrored", "ls", "/data").split() == ["before", "new-leader", "old-leader"]


def _record_usage(dev: SeveralManagers) -> None:
    """Leave the history of a service that only the released agents have seen."""
    dev.create("former", dev.tools)
    dev.until("its history", lambda: "former" in dev.covey("stats", "--since", "1h"), 150)
    dev.covey("service", "rm", "former")


def _return_to_the_first_release(dev: SeveralManagers) -> None:
    """The released managers have recorded it, with the first version of the secret."""
    dev.covey("stack", "rollback", "--to", "1", "shop")
    dev.until_ready("shop_reader")
    keys = {dev.covey("exec", task.id, "cat", "/run/secrets/key") for task in dev.running("shop_reader")}
    assert keys == {"first-password\n"}


def _guard_a_route(dev: SeveralManagers, release: Release) -> None:
    """Give a route a login, by the released command."""
    covey = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
    (users := dev.paths.root / "users").write_text(LOGIN)
    covey("secret", "create", "staff", str(users))
    options = ("--route", GUARDED, "--route-login", "staff", *SHORT_DELAYS)
    covey("service", "create", "--name", "guarded", *options, f"{dev.web}:1")


def _pass_the_guard(dev: SeveralManagers) -> None:
    for node in dev.config.nodes:
        ask = partial(dev.exec, node, "curl", "-sS", "--include", GUARDED)
        dev.until(f"the login on {node}", lambda ask=ask: "version=1" in ask("--user", LOGIN))
        assert ask().split()[1] == "401"


def _back_up(dev: SeveralManagers, release: Release) -> None:
    """Save the volume of `keeper` after its first start, by the released command and agent."""
    covey = partial(release.run, "-m", "covey.cli", COVEY_HOST=f"unix://{dev.paths.socket('m1')}")
    secret = dev.paths.root / "restic.env"
    secret.write_text(f"RESTIC_REPOSITORY={release.folder.parent}/backups\nRESTIC_PASSWORD={PASSWORD}\n")
    covey("secret", "create", "backups", str(secret))
    covey("backup", "destination", "backups")
    covey("service", "update", "--backup", "@yearly keep-last=2", "keeper")
    covey("backup", "run", "keeper")


def _restore_the_backup(dev: SeveralManagers) -> None:
    """The volume counts two starts by now, and the release's backup one."""
    (task,) = dev.running("keeper")
    starts = dev.paths.state(task.node) / "volumes/kept/data/starts"
    assert starts.read_text() == "\n\n"
    dev.covey("service", "stop", "keeper")
    dev.covey("backup", "restore", "--force", "keeper")
    assert starts.read_text() == "\n"


def _change_stack(dev: SeveralManagers, node: str, password: str) -> None:
    """Deploy the released stack again through a node: first as it is, then with a new version of its secret."""
    assert "No changes" in dev.covey("stack", "deploy", "-c", str(_stack(dev)), "shop", node=node)
    dev.covey("stack", "deploy", "-c", str(_stack(dev, password)), "shop", node=node)
    logs = ("service", "logs", "--raw", "shop_reader")
    dev.until(
        "the new secret on all nodes", lambda: dev.covey(*logs).count(password) == len(dev.config.nodes)
    )


def _use_a_secret(dev: SeveralManagers) -> None:
    """Create a secret now that all nodes are upgraded, and have a task on each node read it."""
    dev.until(
        "the managers to know of it", lambda: dev.call(ClusterClient.cluster).feature_level == FEATURE_LEVEL
    )
    dev.covey("secret", "create", "db", str(_secret(dev)))
    dev.create(
        "reader",
        "--mode",
        "global",
        "--secret",
        "db",
        dev.tools,
        "sh",
        "-c",
        "cat /run/secrets/db; exec idle",
    )
    told = ["a-password"] * len(dev.config.nodes)
    dev.until("the secret", lambda: dev.covey("service", "logs", "--raw", "reader").split() == told)
    dev.covey("service", "rm", "reader")


def _stay_with_data(dev: SeveralManagers) -> None:
    """The successor of a task from before the upgrade waits for its node, although all others could take it."""
    (old,) = dev.running("keeper")
    dev.covey("node", "update", "--availability", "pause", old.node)
    os.kill(traces.containers(dev.paths, old.node)[old.id].pid, signal.SIGKILL)
    waits = f"volume kept is on node {old.node}"
    dev.until("a task that waits", lambda: any(waits in task.error for task in dev.tasks("keeper")))
    dev.covey("node", "update", "--availability", "active", old.node)
    dev.until("its second start", lambda: "start 2" in dev.covey("service", "logs", "keeper"))


def _until_the_ingress_network_is_closed(dev: SeveralManagers) -> None:
    dev.until(
        "all nodes to close it",
        lambda: all("covey_bridges" in dev.exec(node, "nft", "list", "tables") for node in dev.config.nodes),
    )


def _stack(dev: SeveralManagers, password: str = "first-password") -> Path:
    (dev.paths.root / "key").write_text(f"{password}\n")
    path = dev.paths.root / "stack.yml"
    path.write_text(STACK.format(tools=dev.tools))
    return path


def _secret(dev: SeveralManagers) -> Path:
    path = dev.paths.root / "password"
    path.write_text("a-password\n")
    return path


def _tasks_with_namespaces(dev: SeveralManagers) -> set[str]:
    found = (path.name for node in dev.config.nodes for path in (dev.paths.run(node) / "netns").iterdir())
    return {name for name in found if not name.startswith("net-")}

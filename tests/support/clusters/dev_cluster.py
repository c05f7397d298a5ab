"""The dev cluster of a test: runs commands on it as a user would, waits for states, and resets it."""

import asyncio
import json
import os
import re
import signal
import subprocess
from collections import Counter
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TypeVar

import pytest
from msgspec.structs import replace

from covey.client.cluster import ClusterClient, connect
from covey.client.host import Host
from covey.client.stored_volumes import read_volumes
from covey.errors import CoveyError, Refused
from covey.model.backup_schedules import CLUSTER_DEFAULT, VOLUME_DEFAULT
from covey.model.objects import Binding
from covey.model.specs import ClusterSpec, NetworkSpec, NodeSpec, ProxyProtocol, RouteSettings
from covey.model.states import EndpointState, FileKind, TaskState
from covey.model.volumes import is_folder
from devcluster import cluster, cluster_config, members, nodes, queries
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric, default_publish
from devcluster.paths import OUTSIDE, ClusterPaths, address_of, ipv6_of
from devcluster.queries import TaskLine
from manager.dispatcher.mass_silence import KEEPS_TASKS
from tests.support.clusters import crashes, traces
from tests.support.commands import warm_covey
from tests.support.docker_api.unix_http import ask
from tests.support.waiting import TIMEOUT_S, wait_until, wait_until_none

Row = dict[str, object]
ANSWER = re.compile(r"version=(\S+) task=(\S+) node=(\S+) client=(\S+)")
T = TypeVar("T")
SHORT_DELAYS = ("--update-monitor", "100ms", "--rollback-monitor", "100ms", "--restart-delay", "100ms")
READY_AT_ONCE = (
    "--health-cmd=true",
    "--health-interval=1m",
    "--health-start-period=1m",
    "--health-start-interval=200ms",
)
"""For a service that does not listen on its routed or published ports, which would be ready only after a minute."""


def remove_cluster(paths: ClusterPaths) -> None:
    """Remove a dev cluster, after a last check of its logs for crashes."""
    try:
        crashes.release(paths.root)
    finally:
        cluster.down(paths)


def boot_hosts(paths: ClusterPaths, config: DevClusterConfig) -> None:
    """Boot the hosts of a dev cluster, which are in no cluster yet."""
    cluster_config.save(paths, config)
    crashes.watch(paths.root)
    Fabric(paths).build(default_publish)
    for node in config.nodes:
        nodes.boot(paths, node)
    for node in config.nodes:
        nodes.wait_for_answer(paths, node)


@dataclass(frozen=True)
class Settings:
    """What is set back after a test. It must turn off autolock, notifications and backups itself."""

    cluster: ClusterSpec
    ingress: NetworkSpec


@dataclass
class DevCluster:
    """A running dev cluster."""

    paths: ClusterPaths
    config: DevClusterConfig
    mass_silences: int = 0  # lines about them in the logs, at the last reset

    def __post_init__(self) -> None:
        crashes.watch(self.paths.root)

    @property
    def web(self) -> str:
        return f"{self.paths.registry}/demo/web"

    @property
    def tools(self) -> str:
        return f"{self.paths.registry}/demo/tools:1"

    def covey(self, *arguments: str, node: str = "", timeout_s: float = TIMEOUT_S) -> str:
        """What a command prints; without a node, on the first one whose manager listens."""
        node = node or self._manager()
        return cluster.covey(self.paths, node, *arguments, timeout_s=timeout_s, run=warm_covey.run)

    def _manager(self) -> str:
        return next(iter(queries.managing(self.paths)), "m1")

    def call(self, work: Callable[[ClusterClient], Awaitable[T]]) -> T:
        """Use the Python client, on the first node whose manager listens."""

        async def run() -> T:
            async with connect(Host(self.paths.socket(self._manager()))) as client:
                return await work(client)

        return asyncio.run(run())

    def create(self, name: str, *arguments: str, node: str = "") -> None:
        """Create a service (not a job) with short delays, which `arguments` may override; wait until it is ready."""
        self.covey("service", "create", "--detach", "--name", name, *SHORT_DELAYS, *arguments, node=node)
        self.until_ready(name)

    def scale(self, service: str, replicas: int) -> None:
        self.covey("service", "scale", "--detach", f"{service}={replicas}")
        self.until_ready(service)

    def allow_slow_restarts(self, heartbeat: str = "20s") -> None:
        """Have managers wait longer for agents: on a busy machine, one may restart so slowly that its node is down."""
        self.covey("cluster", "update", "--dispatcher-heartbeat", heartbeat)

    def until_ready(self, service: str) -> None:
        """Wait until exactly the desired tasks run, and all nodes send them traffic.

        Their programs may still be starting: without a health check or a port, wait for the first answer or line, too.
        """

        def is_ready() -> bool:
            # After a power loss, managers report the node's tasks as running until its agent is back.
            tasks = self.call(lambda client: _ready_tasks(client, service))
            return bool(tasks) and tasks <= traces.all_containers(self.paths, self.config.nodes).keys()

        def details() -> str:
            with suppress(CoveyError):  # the logs tell why
                return f"{self.covey('service', 'ps', '--no-trunc', service)}\n{self.log_tails()}"
            return self.log_tails()

        wait_until(f"{service} to be ready", is_ready, TIMEOUT_S, details)

    def kill(self, node: str, module: str, number: int = signal.SIGKILL) -> None:
        """Send a signal to a node's process, if it runs: `node` (coveyd), `manager`, `agent`, `agent.dns`, `gateway`."""
        pids = members.processes_of_module(self.paths, node, module)
        members.note_signal(self.paths, node, pids, number)
        if number == signal.SIGKILL:
            nodes.kill_and_wait(pids, f"{module} on {node}")
            return
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def restart_with(self, node: str, settings: str) -> None:
        """Give a node another `coveyd.toml`, which restarts its processes; wait until the new ones answer."""

        def processes() -> set[int]:
            modules = ("manager", "agent", "gateway")
            return {pid for each in modules for pid in members.processes_of_module(self.paths, node, each)}

        before = processes()
        (self.paths.home(node) / "coveyd.toml").write_text(settings)
        self.kill(node, "node", signal.SIGHUP)
        self.until_none(f"processes of {node} with the old settings", lambda: before & processes())
        self.until_agents_answer()

    @contextmanager
    def having(self, node: str, **settings: str | list[str]) -> Iterator[None]:
        """Give a node other settings for a while."""
        before = (self.paths.home(node) / "coveyd.toml").read_text()
        new = {name.replace("_", "-"): json.dumps(value) for name, value in settings.items()}
        kept = [line for line in before.splitlines() if line.partition(" ")[0] not in new]
        self.restart_with(node, "\n".join([*kept, *(f"{name} = {value}" for name, value in new.items()), ""]))
        try:
            yield
        finally:
            if (self.paths.home(node) / "coveyd.toml").read_text() != before:  # a boot sets them back
                self.restart_with(node, before)

    def refused(self, *arguments: str, node: str = "") -> str:
        """The error message of a command that must fail."""
        with pytest.raises(CoveyError) as refused:
            self.covey(*arguments, node=node)
        return str(refused.value)

    def rows(self, *arguments: str) -> list[Row]:
        return list(json.loads(self.covey(*arguments, "--format", "json")))

    def tasks(self, service: str) -> list[TaskLine]:
        return queries.tasks(self.paths, service)

    def running(self, service: str) -> list[TaskLine]:
        return queries.running(self.paths, service)

    def spread(self, service: str) -> Counter[str]:
        return Counter(task.node for task in self.running(service))

    def exec(self, member: str, *program: str) -> str:
        """What a program prints in a member's network; empty if it fails."""
        argv, variables = cluster.inside(self.paths, member, program)
        done = subprocess.run(
            argv, capture_output=True, text=True, timeout=30, check=False, env=os.environ | variables
        )
        return done.stdout.strip() if done.returncode == 0 else ""

    def curl(self, node: str, port: int, member: str = OUTSIDE, *, ipv6: bool = False) -> str:
        host = f"[{ipv6_of(node)}]" if ipv6 else address_of(node)
        return self.exec(member, "curl", "-s", "-g", "--max-time", "3", f"http://{host}:{port}/")

    def answers(self, node: str, port: int, *, ipv6: bool = False) -> bool:
        return bool(ANSWER.search(self.curl(node, port, ipv6=ipv6)))

    def until(self, what: str, check: Callable[[], T], timeout_s: float = TIMEOUT_S) -> T:
        """`wait_until`, with the nodes' logs beside a failure."""
        return wait_until(what, check, timeout_s, self.log_tails)

    def until_none(self, what: str, find: Callable[[], object], timeout_s: float = TIMEOUT_S) -> None:
        wait_until_none(what, find, timeout_s, self.log_tails)

    def remains(self) -> list[str]:
        """The processes, mounts, files and links that tasks have on the nodes."""
        return [f"{node}: {each}" for node in self.config.nodes for each in traces.remains(self.paths, node)]

    def times_down(self, node: str) -> int:
        """How often leaders have marked a node down. A task that can run nowhere else would not show it."""
        logs = "".join(self.paths.log(each).read_text(errors="replace") for each in self.config.nodes)
        return len(re.findall(rf"node {node} \(\w+\) is down", logs))

    def log_tails(self) -> str:
        """The end of each node's log."""
        return "\n".join(
            f"--- {node}\n{members.log_tail(self.paths, node, 30)}" for node in self.config.nodes
        )

    def power_off_with_disk(self, node: str) -> None:
        """Cut a node's power, and wait until its Btrfs image is closed: that may happen long after the unmount."""
        nodes.power_loss(self.paths, node)
        argv = ["losetup", "--associated", self.paths.volume_disk(node)]
        self.until_none("loop device", lambda: subprocess.check_output(argv, timeout=60))

    def power_on(self) -> None:
        """Boot, resume and reconnect all nodes, and wait until their agents answer."""
        for node in self.config.nodes:
            nodes.resume(self.paths, node)
            nodes.boot(self.paths, node)
            Fabric(self.paths).heal(node)
        for node in self.config.nodes:
            nodes.wait_for_answer(self.paths, node)
        self.until("all nodes ready", lambda: queries.ready(self.paths) >= set(self.config.nodes))
        self.until_agents_answer()

    def until_agents_answer(self) -> None:
        """Managers report a node as ready for a while before its agent has reconnected."""
        self.until("all agents to answer", lambda: queries.answering(self.paths) >= set(self.config.nodes))

    def until_gateways_answer(self) -> None:
        """A node's gateway may still be starting when its agent answers."""
        sockets = [self.paths.docker_socket(node) for node in self.config.nodes]
        self.until(
            "all gateways to answer", lambda: all(ask(each, "/_ping")[0].status == 200 for each in sockets)
        )

    def until_audit_is_clean(self) -> None:
        clean = f"No problems on {len(self.config.nodes)} node"
        self.until("a clean audit", lambda: clean in self.covey("system", "audit"))

    def reset(self) -> None:
        """Undo what a test did, so that tests can come in any order. Fails if removed tasks leave anything behind."""
        self.power_on()
        self._end_mass_silence()
        self.until_gateways_answer()
        self.sweep()
        self.until_none("remains of tasks", self.remains)
        self.until("secrets and configs to be removed", lambda: self.call(_remove_files))
        self.until("the nodes to be set back", lambda: self.call(_reset_nodes))
        self.until("volumes to be removed", self._remove_volumes)
        self._forget_folders()
        if any(any(self.paths.state(node).glob("trash/[0-9]*")) for node in self.config.nodes):
            self.covey("trash", "rm", "--all", "--force")

    def decline_default_backups(self) -> None:
        """Have a destination get only the backups that the test asks for."""
        self.covey("cluster", "update", "--backup", "none", "--volume-backup", "none")

    def settings(self) -> Settings:
        return self.until("the settings", lambda: self.call(_settings))

    def restore_settings(self, wanted: Settings) -> None:
        """Set back the cluster's settings and its ingress network, after `reset`."""

        async def update(client: ClusterClient) -> bool:
            spec = replace(  # an update keeps what is None
                wanted.cluster,
                rebalance_after_ns=wanted.cluster.rebalance_after_ns or 0,
                new_node_routes_denied=bool(wanted.cluster.new_node_routes_denied),
                routes=replace(wanted.cluster.routes or RouteSettings(), proxy_protocol=ProxyProtocol()),
            )
            await client.update_cluster((await client.cluster()).meta.version, spec)
            return True

        found = self.settings()
        if found.cluster != wanted.cluster:
            self.until("the earlier settings", lambda: self.call(update))
        if found.ingress != wanted.ingress:
            self.replace_ingress("--subnet", wanted.ingress.ipam[0].subnet)

    def _remove_volumes(self) -> bool:
        """Whether none is left. One that stayed would decide where the tasks of a later test run."""
        found = (each for node in self.config.nodes for each in self.paths.state(node).glob("volumes/[!.]*"))
        stored = (
            e.name for e in self.call(read_volumes).all(Binding) if not is_folder(e.name)
        )  # also vanished ones
        if names := sorted({*(each.name for each in found), *stored}):
            self.covey("volume", "rm", "--force", *names)
        return not names

    def _forget_folders(self) -> None:
        """Have the removed services give up their folders, or a later one of the same name would be refused."""
        bindings = self.call(read_volumes).all(Binding)
        for name in sorted({user.service for each in bindings for user in each.users if user.target}):
            self.covey("service", "create", "-d", "--accept-risk", "--replicas=0", "--name", name, self.tools)
            self.covey("service", "rm", name)

    def _end_mass_silence(self) -> None:
        """For a minute after one, a leader replaces no tasks of nodes that go down. A new one knows nothing of it."""
        logs = {node: self.paths.log(node).read_text(errors="replace") for node in self.config.nodes}
        before, self.mass_silences = self.mass_silences, sum(log.count(KEEPS_TASKS) for log in logs.values())
        if self.mass_silences != before:
            for node in (node for node, log in logs.items() if KEEPS_TASKS in log):
                self.kill(node, "manager")
            self.power_on()

    def sweep(self) -> None:
        """Remove all services and networks."""
        self.until(
            "all services and networks to be removed", lambda: self.call(_remove_services_and_networks)
        )

    def replace_ingress(self, *options: str) -> None:
        """Create another ingress network, while no service publishes ports."""
        self.covey("network", "rm", "-f", "ingress")
        create = ("network", "create", "--ingress", *options, "ingress")
        self.until("the old ingress network to be removed", lambda: self.covey(*create))


async def _settings(client: ClusterClient) -> Settings:
    (ingress,) = (each.spec for each in await client.networks() if each.spec.ingress)
    spec = (await client.cluster()).spec
    with_defaults = replace(  # an update cannot set these back to None
        spec,
        routes=spec.routes or RouteSettings(),
        backup=spec.backup or CLUSTER_DEFAULT,
        volume_backup=spec.volume_backup or VOLUME_DEFAULT,
        refuse_risky_changes=spec.refuse_risky_changes is not False,
    )
    return Settings(with_defaults, ingress)


async def _ready_tasks(client: ClusterClient, service: str) -> set[str]:
    """The ids of a service's tasks if the managers take it as ready; otherwise none."""
    detail = await client.get_service(service)
    tasks = [task for task in await client.tasks(detail.service.id) if not task.status.state.terminal]
    running = {task.id for task in tasks if task.status.state == task.desired_state == TaskState.RUNNING}
    if not 0 < len(running) == len(tasks) == detail.desired:
        return set()
    for network in await client.networks():
        state = await client.inspect_network(network.id)
        for known in (each for each in state.services if each.service_id == detail.service.id):
            active = {each.task_id for each in known.backends if each.state is EndpointState.ACTIVE}
            if active != running or any(node.connected and node.behind_entries for node in state.nodes):
                return set()
    return running


async def _remove_services_and_networks(client: ClusterClient) -> bool:
    """Whether none is left."""
    services = [detail.service for detail in await client.services()]
    for service in services:
        if not service.pending_delete:
            await client.remove_service(service.id)
    networks = [network for network in await client.networks() if not network.spec.ingress]
    for network in networks:
        with suppress(Refused):  # it is in use by tasks that are stopping, or by another network
            await client.remove_network(network.id)
    return not services and not networks


async def _remove_files(client: ClusterClient) -> bool:
    for kind in FileKind:
        for file in await client.files(kind):
            await client.remove_file(file.id)
    return True


async def _reset_nodes(client: ClusterClient) -> bool:
    """Give all nodes the settings of a new one, but for their roles."""
    for node in await client.nodes():
        if node.spec != (new := NodeSpec(role=node.spec.role)):
            new = replace(new, routes_denied=False, dns_address=node.spec.dns_address and "auto")
            await client.update_node(node.id, node.meta.version, new)
    return True

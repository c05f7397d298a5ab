"""Puts the parts of the agent together, and runs them."""

# shell: opens the parts, and closes them when the agent has ended

import asyncio
import logging
import os
import signal
import socket
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from random import SystemRandom

from msgspec.structs import replace

from agent.agent import Agent
from agent.calls.tunnel_operations import TunnelOperations
from agent.calls.usage_operations import fullest_disk
from agent.condition_reporter import KnownConditions
from agent.device_watcher import DeviceWatcher
from agent.disk_watcher import DiskWatcher
from agent.dns.feed_client import DnsFeed
from agent.history.history_file import HistoryFile
from agent.history.readings import Readings
from agent.history.recorder import HistoryRecorder
from agent.host_changes import AddressWatch, needs_reboot, read_capacity, read_resources
from agent.images.blobs import BlobStore
from agent.images.collection import CollectionPolicy
from agent.images.image_collector import CollectorSettings
from agent.images.policy_watcher import PolicyWatcher
from agent.images.store.skopeo_images import SkopeoImages
from agent.local_server import LocalServer
from agent.metrics.agent_metrics import usage_reader
from agent.mount_watcher import MountWatcher
from agent.network.io.routing import sysctl_root
from agent.network.io.sysctl import has_ipv6
from agent.network.netlink_networks import NetlinkNetworks
from agent.network.networks import Networks
from agent.network.settings import NetworkSettings
from agent.parts import Parts
from agent.paths.path_prober import PathProber
from agent.proxy.io.haproxy_process import HaproxyProcess
from agent.proxy.node_proxy import NodeProxy
from agent.runtime.oci.docker_socket import GatewaySockets
from agent.runtime.oci.garbage import mounted_images
from agent.runtime.oci.oci_runtime import OciRuntime
from agent.session.description import NOT_TRIED, describe
from agent.session.manager_session import ManagerSession
from agent.session.manager_streams import send_membership
from agent.session.messages import NodeMembership
from agent.tasks.container_files import NodeFacts
from agent.tasks.io.database import Database, SavedAgentState
from agent.tasks.io.stop import stop_everything
from agent.tasks.node_tasks import NodeTasks
from agent.tunnels.io.devices import IMPLEMENTATIONS
from agent.tunnels.io.tunnelled_networks import TunnelledNetworks
from agent.tunnels.io.underlay import mtu_of
from agent.tunnels.node_tunnels import NodeTunnels, TunnelSettings
from agent.tunnels.tunnels import Tunnels
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.snapshot_calls import snapshot_fault
from covey import identity, limits
from covey.errors import FailedPrecondition, Unavailable
from covey.ids import new_id
from covey.io.architecture import architecture
from covey.io.files import write_atomic
from covey.io.host_description import describe_host
from covey.io.interfaces import address_to_dial, addresses_by_interface
from covey.metrics.page_server import serving_metrics
from covey.model.address import is_loopback
from covey.model.nodes.node_config import NodeConfig
from covey.model.nodes.refused_nodes import CLONE_FILE
from covey.model.objects import NodeNetworking
from covey.version import VERSION
from covey.wire.channel import Channel, connect_control

log = logging.getLogger("agent")


@asynccontextmanager
async def _open_parts(
    config: NodeConfig, networking: NodeNetworking, tunnels: Tunnels
) -> AsyncIterator[tuple[OciRuntime, Networks, PathProber]]:
    """Open the container runtime and the networks, and close them after the block. The prober is not running yet."""
    settings = NetworkSettings(
        config.netns_dir,
        config.node_id,
        config.source_address,
        config.vxlan_port,
        networking.keeps_client_address,
        tunnels.address,
        config.gateway_subnet,
        config.blocked_subnets,
        config.forward_other,
        sysctl_root(),
    )
    overlays = NetlinkNetworks(settings)
    networks = TunnelledNetworks(overlays, tunnels)
    prober = PathProber(
        overlays.facts, config.netns_dir.parent / "trial" / "paths", config.vxlan_port, SystemRandom()
    )
    try:
        runtime = OciRuntime(
            config.state,
            config.run,
            config.cgroup_parent,
            gateway=_gateway_sockets(config),
            cdi_dirs=config.cdi_spec_dirs,
            trash_policy=TrashPolicy(config.trash_retention_ns, config.image_disk_high_percent),
        )
        try:
            await runtime.open()
            yield runtime, networks, prober
        finally:
            await runtime.close()
    finally:
        await networks.close()


def _gateway_sockets(config: NodeConfig) -> GatewaySockets:
    """Return where the gateway listens, if it serves anything, and make the directories: it may start later."""

    def directory(path: Path, needs: str) -> str:
        if needs:
            path.mkdir(mode=0o755, parents=True, exist_ok=True)
        return str(path) if needs else ""

    return GatewaySockets(
        config.docker_socket,
        directory(config.docker_dir, config.docker_socket),
        directory(config.read_only_docker_dir, config.docker_socket),
        config.replace_docker_socket,
        directory(config.metrics_dir, config.metrics_address),
    )


def _proxy(config: NodeConfig, networking: NodeNetworking) -> NodeProxy:
    can_encrypt = bool(networking.encryption)
    return NodeProxy(config.run, enabled=not config.no_routes, ipv6=has_ipv6(), can_encrypt=can_encrypt)


async def serve(config: NodeConfig, networking: NodeNetworking, why_no_tunnels: str) -> None:
    """Run the agent until SIGTERM, with what the probe of the network has found."""
    rng, local, tasks = SystemRandom(), LocalServer(), _node_tasks(config)
    database = Database(config.state / "agent" / "tasks.db", config.cluster_id, limits.agent_reserved_bytes)
    try:
        stored = database.load()
        tunnels = _tunnels(config, networking.encryption, why_no_tunnels)
        async with (
            # First: it sets the umask while it makes its socket, and files made in that moment would be root's alone.
            local.serving(config.agent_socket),
            _open_parts(config, networking, tunnels) as (runtime, networks, prober),
            DnsFeed(config.dns_socket, rng, coveyd=os.getppid()) as names,
        ):
            images = await _open_images(config)
            policy, mount_watcher = PolicyWatcher(config.signature_policy, config.run), MountWatcher(runtime)
            watchers = KnownConditions(names.conditions), DeviceWatcher(config), mount_watcher
            parts = Parts(
                runtime,
                images,
                networks,
                tunnels,
                names,
                database,
                partial(_connect, config),
                partial(send_membership, config.daemon_socket),
                local,
                Path(config.resolv_conf),
                partial(describe_host, config.run),
                _collector_settings(config),
                disks=DiskWatcher(config.state, config.run, lambda: database.error, mount_watcher.mounts),
                condition_sources=(AddressWatch(config), *watchers, policy, prober),
                read_resources=partial(read_resources, config),
                needs_reboot=partial(needs_reboot, config.run.parent.parent),  # a dev node is not its machine
                note_clone=partial(_note_clone, config.run / CLONE_FILE),
                blobs=BlobStore(config.state / "blobs"),
                registries=config.registries,
                proxy=_proxy(config, networking),
                standbys=runtime.standbys,
                history=_history(config, tasks),
                operations=TunnelOperations(tunnels, prober).operations(),
            )
            agent = Agent(parts, _session(config, networking, stored, rng), tasks, stored)
            try:
                async with serving_metrics(config.metrics_socket("agent"), agent.read_metrics):
                    await _run_until_signal(agent)
            finally:
                await images.close()
    finally:
        await database.close()


async def _open_images(config: NodeConfig) -> SkopeoImages:
    images = SkopeoImages(config.state / "images", config.run, config.registries, config.signature_policy)
    await images.open()
    return images


def _history(config: NodeConfig, tasks: NodeTasks) -> HistoryRecorder:
    readings = Readings(usage_reader(), lambda: fullest_disk(config.state / "images").free)
    file = HistoryFile(config.state / "agent" / "usage.db", config.usage_history_ns // 10**9)
    return HistoryRecorder(tasks, readings, file, is_on=config.usage_history_ns > 0)


def _note_clone(file: Path, reason: str) -> None:
    try:
        if reason:
            write_atomic(file, reason.encode())
        else:
            file.unlink(missing_ok=True)
    except OSError as error:
        log.error("cannot write %s: %s", file, error)


def _collector_settings(config: NodeConfig) -> CollectorSettings:
    policy = CollectionPolicy(
        config.image_disk_high_percent,
        config.image_disk_low_percent,
        config.image_age_min_ns,
        config.image_age_max_ns,
    )
    return CollectorSettings(
        policy,
        config.state / "images",
        config.state / "agent" / "image-uses.json",
        partial(mounted_images, config.state / "containers"),
    )


async def _run_until_signal(agent: Agent) -> None:
    """Run the agent until SIGTERM or SIGINT."""
    running = asyncio.create_task(agent.run(), name="agent")
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, running.cancel)
    try:
        await running
    except asyncio.CancelledError:
        log.info("stopping; containers keep running")


async def stop_tasks(config: NodeConfig) -> None:
    """Stop and remove all containers and networks of the node."""
    database = Database(config.state / "agent" / "tasks.db", config.cluster_id)
    proxy = HaproxyProcess(config.run)
    try:
        await proxy.stop(at_once=False)  # open requests end while the containers do
        async with _open_parts(config, NOT_TRIED, _tunnels(config, "", "")) as (runtime, networks, _):
            await stop_everything(runtime, networks, database)
    finally:
        await database.close()
        await proxy.stop(at_once=True)


def _tunnels(config: NodeConfig, kind: str, why_not: str) -> Tunnels:
    wireguard = next((each() for each in IMPLEMENTATIONS if each.kind == kind), None)
    keys = config.state / "agent" / "tunnels.json"
    settings = TunnelSettings(
        config.cluster_id, config.node_id, config.source_address, keys, config.vxlan_port
    )
    return NodeTunnels(settings, wireguard, why_not)


def _session(
    config: NodeConfig, networking: NodeNetworking, stored: SavedAgentState, rng: SystemRandom
) -> ManagerSession:
    cpus, memory_bytes = read_capacity()
    name, boot_id = socket.gethostname(), _boot_id(config, rng)
    description = describe(config, name, architecture(), cpus, memory_bytes, VERSION, networking, boot_id)
    description = replace(description, takes_snapshots=not snapshot_fault(config.state / "volumes"))
    saved = stored.session
    managers = config.managers or saved.managers  # coveyd learns of each change, so its list is newer
    known = NodeMembership(config.role, config.managers)
    return ManagerSession(description, managers, rng, saved.last_seen, dict(stored.tables), known=known)


def _boot_id(config: NodeConfig, rng: SystemRandom) -> str:
    """Return an id that changes when the host boots. For a host in a container, only `RUN` shows that."""
    file = config.run / "boot-id"
    if not file.exists():
        write_atomic(file, new_id(rng).encode())
    return f"{Path('/proc/sys/kernel/random/boot_id').read_text().strip()} {file.read_text()}"


def _node_tasks(config: NodeConfig) -> NodeTasks:
    return NodeTasks(_node_facts(config))


def _node_facts(config: NodeConfig) -> NodeFacts:
    path = Path(config.resolv_conf)
    text = path.read_text(errors="replace") if path.exists() else ""
    name = config.node_name or socket.gethostname()
    # The advertised address may be a translated one, which no interface of this host has.
    own = config.advertise_address if mtu_of(config.advertise_address) else config.source_address
    if is_loopback(own):  # in a container, that is the container
        own = next((each for each in addresses_by_interface().values() if ":" not in each), own)
    facts = NodeFacts(
        config.node_id,
        name,
        ipv6=has_ipv6(),
        address=own,
        allowed=config.allowed,
        generic=config.generic_resources,
        log=config.container_log,
    )
    return facts.with_resolv_conf(text)


def _connect(config: NodeConfig, address: str) -> Channel:
    """Connect with the certificate that is on disk now: it may have been renewed since the last connection."""
    found = identity.node_identity.load(config.identity_dir)
    if found is None:
        raise FailedPrecondition(
            f"there is no certificate in {config.identity_dir}: this host has left the cluster"
        )
    if (now_ns := time.time_ns()) >= found.not_after_ns:
        # Each attempt would be a line in a manager's log. If only the clock is wrong, coveyd renews it.
        raise Unavailable(found.problem(now_ns))
    is_clone = (config.run / CLONE_FILE).exists()  # then the manager at this node's address is the original
    return connect_control(address if is_clone else address_to_dial(config, address), found)

"""The configuration that coveyd passes to its processes: one JSON file, `RUN/node.json`, readable only by root."""

from pathlib import Path

import msgspec

from covey import limits
from covey.errors import Corrupt
from covey.model.address import is_loopback, join_host_port
from covey.model.images.registries import RegistrySettings, parse_ca_files, parse_mirrors
from covey.model.specs import GenericResource, LogConfig
from covey.model.states import NodeRole

CDI_SPEC_DIRS = ("/etc/cdi", "/var/run/cdi")

UPGRADE_BACKUP = "upgrade.backup"
"""The file in a manager's state directory in which `covey cluster upgrade` keeps its backup."""


class NodeConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The settings of one node. All paths are derived from `state_dir` and `run_dir`.

    `node.settings.DaemonSettings` says what the settings mean. New fields go last: the positions are public.
    Other nodes send overlay traffic to `data_address`. Behind a 1:1 NAT it arrives at `local_data_address`, which is
    empty otherwise. `advertise_is_local`: the advertised address is not a translated one.
    """

    state_dir: str
    run_dir: str
    node_id: str = ""
    cluster_id: str = ""
    role: NodeRole = NodeRole.WORKER
    node_name: str = ""
    advertise_address: str = ""
    listen_address: str = "0.0.0.0"  # noqa: S104  managers serve every interface, as Docker's do
    data_address: str = ""
    managers: tuple[str, ...] = ()
    vxlan_port: int = limits.vxlan_port
    cgroup_parent: str = "/covey"
    nano_cpus: int = 0
    memory_bytes: int = 0
    resolv_conf: str = "/etc/resolv.conf"
    insecure_registries: tuple[str, ...] = ()
    log_level: str = "info"
    generic_resources: tuple[GenericResource, ...] = ()
    engine_labels: dict[str, str] = {}
    gateway_subnet: str = ""
    docker_socket: str = ""
    replace_docker_socket: bool = False
    docker_address: str = ""
    docker_names: tuple[str, ...] = ()
    log_format: str = "text"
    metrics_address: str = ""
    otlp_endpoint: str = ""
    metrics_certificate: str = ""
    registry_mirrors: tuple[str, ...] = ()
    registry_ca: tuple[str, ...] = ()
    image_disk_high_percent: int = limits.image_disk_high_percent
    image_disk_low_percent: int = limits.image_disk_low_percent
    image_age_min_ns: int = limits.image_age_min_ns
    image_age_max_ns: int = 0
    control_port: int = limits.control_port
    local_data_address: str = ""
    advertise_is_local: bool = False
    no_routes: bool = False
    allowed: tuple[str, ...] = ()
    cdi_spec_dirs: tuple[str, ...] = CDI_SPEC_DIRS
    signature_policy: str = ""
    container_log: LogConfig = LogConfig()
    trash_retention_ns: int = limits.trash_retention_ns
    blocked_subnets: tuple[str, ...] = ()
    usage_history_ns: int = limits.usage_history_ns
    forward_other: bool = False

    @property
    def control_address(self) -> str:
        """Where other nodes reach this one while it is a manager."""
        return join_host_port(self.advertise_address, self.control_port)

    @property
    def source_address(self) -> str:
        """The address of this host from which it sends overlay traffic."""
        return self.local_data_address or self.data_address or self.advertise_address

    @property
    def listens_on_all(self) -> bool:
        """Whether its manager serves every address of the host."""
        return self.listen_address == "0.0.0.0"  # noqa: S104

    @property
    def join_refusal(self) -> str:
        """Why no host can join this manager's cluster, with the remedy; empty if hosts can."""
        own = (self.advertise_address, self.listen_address, self.data_address)
        remedy = f"--advertise-addr ADDRESS:{limits.control_port}"
        if loopback := next(filter(is_loopback, own), ""):
            reason = f"the address {loopback}, which other hosts cannot reach"
        elif self.control_port != limits.control_port:
            reason = f"port {self.control_port}, and the managers of several hosts use {limits.control_port}"
        else:
            return ""
        for flag, address in (
            ("--listen-addr", self.listen_address),
            ("--data-path-addr", self.data_address),
        ):
            if is_loopback(address) and address != self.advertise_address:
                remedy += f" {flag} ADDRESS"
        return (
            f"no host can join this cluster, because its manager has {reason}; to change that, run on the manager: "
            f"covey node set-address {remedy}"
        )

    @property
    def state(self) -> Path:
        """The directory for data that survives a reboot."""
        return Path(self.state_dir)

    @property
    def run(self) -> Path:
        """The directory for data that is lost in a reboot."""
        return Path(self.run_dir)

    @property
    def registries(self) -> RegistrySettings:
        """How this host reaches registries."""
        return RegistrySettings(
            self.insecure_registries, parse_mirrors(self.registry_mirrors), parse_ca_files(self.registry_ca)
        )

    @property
    def identity_dir(self) -> Path:
        """The directory with the node's key and certificates."""
        return self.state / "identity"

    @property
    def daemon_socket(self) -> Path:
        """The socket of coveyd."""
        return self.run / "covey.sock"

    @property
    def manager_socket(self) -> Path:
        """The socket of the manager's local API, for root on this host."""
        return self.run / "manager.sock"

    @property
    def agent_socket(self) -> Path:
        """The socket of the agent's local API, for root on this host."""
        return self.run / "agent.sock"

    @property
    def docker_dir(self) -> Path:
        """The directory with the gateway's socket for containers."""
        return self.run / "docker"

    @property
    def read_only_docker_dir(self) -> Path:
        """The directory with the gateway's socket for containers that may only read."""
        return self.run / "docker-read-only"

    @property
    def metrics_dir(self) -> Path:
        """The directory with the gateway's socket for containers that may read this node's metrics."""
        return self.run / "metrics-page"

    @property
    def processes(self) -> tuple[str, ...]:
        """The processes that the node consists of, without coveyd and the gateway; none if this host is no node."""
        managing = ("manager",) if self.role is NodeRole.MANAGER else ()
        return ("agent", "dns", *managing) if self.node_id else ()

    def metrics_socket(self, process: str) -> Path:
        """The socket on which a process gives its metrics to the gateway."""
        return self.run / "metrics" / f"{process}.sock"

    @property
    def netns_dir(self) -> Path:
        """The directory to which network namespaces are bound."""
        return self.run / "netns"

    @property
    def dns_socket(self) -> Path:
        """The socket through which the agent updates the DNS server."""
        return self.run / "dns.sock"


def load(path: Path) -> NodeConfig:
    """Read the file that coveyd wrote. Raises `Corrupt` with its name if it is invalid."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=NodeConfig)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise Corrupt(
            f"{path}: cannot read the node configuration ({error}); restart coveyd to write it again"
        ) from error

"""The settings of coveyd: `/etc/covey/coveyd.toml`, overridden by flags. Errors name the setting and the remedy.

A new setting is a field of `DaemonSettings`, from which its flag, its key and its row in the reference derive. Add a
field of the same name and default at the end of `NodeConfig`, where the node's processes read it.

* If only coveyd reads it, write `into=None`, and leave `NodeConfig` alone.
* If the processes need a parsed value, such as bytes for `2g`, write `into="NAME"`, and give `DaemonSettings` a
  property `NAME` that parses it.
* If it is a path, write `is_path=True`.
* If some values are wrong, refuse them in `_check`, with the flag, the value and a remedy.
* If a change needs no restart of the processes, add it beside `log_level` in `node/daemon.py:reload`.

During an upgrade, coveyd and its processes can be of different releases. An older coveyd does not write the field, so
its default must keep the earlier behaviour. Older processes refuse a field that they do not know, so `RUN/node.json`
has it only if it is set.
"""

import os
import re
import socket
import tomllib
from collections.abc import Mapping
from ipaddress import IPv4Network
from pathlib import Path
from typing import Annotated, Any, NamedTuple, get_args

import click
import msgspec
from msgspec.structs import FieldInfo, replace

from covey import limits
from covey.errors import InvalidArgument
from covey.io import logs, text_files
from covey.io.host_mounts import HostMounts
from covey.model.address import is_server_name, parse_listen_address
from covey.model.containers import node_access
from covey.model.images.registries import REGISTRY, parse_ca_files, parse_mirrors
from covey.model.logs.log_drivers import check_log
from covey.model.nodes.node_config import CDI_SPEC_DIRS
from covey.model.placement import generic
from covey.model.quantity import duration_ns, size_bytes
from covey.model.specs import GenericResource, LogConfig
from covey.validation.access import allowed_subnet

DEFAULT_FILE = Path("/etc/covey/coveyd.toml")
_LABEL = re.compile(r"[A-Za-z0-9_.-]+")
_SLICE = re.compile(r"[^/]+\.slice")

_URL = re.compile(r"https?://[^/@?#\s]+/[^@?#\s]*")  # without credentials
_METADATA_ADDRESSES = (
    "169.254.169.254",  # most clouds
    "169.254.170.2",  # AWS, for containers
    "169.254.42.42",  # Scaleway
    "169.254.0.23",  # Tencent
    "100.100.100.200",  # Alibaba
    "168.63.129.16",  # Azure, for its agent
    "fd00:ec2::254",  # AWS
    "fd20:ce::254",  # Google
    "fd00:42::42",  # Scaleway
    "fd00:a9fe:a9fe::1",  # Akamai
    "fd00:c1::a9fe:a9fe",  # Oracle
    "fe80::a9fe:a9fe",  # OpenStack
)
_NO_METADATA = "none"
_FLAG_KINDS: dict[object, dict[str, Any]] = {
    str: {},
    int: {"type": int},
    float: {"type": float},
    bool: {"is_flag": True, "default": None},
    tuple[str, ...]: {"multiple": True},
}


class Setting(NamedTuple):
    """What a setting declares besides its name, type and default. In `help`, `{default}` stands for the default.

    `into` is the field of `NodeConfig` that gives it to the node's processes: "" for the one of the same name, None if
    only coveyd reads it. A property of `DaemonSettings` with the name of that field converts the value.
    With `is_path`, values must be absolute paths.
    """

    help: str
    into: str | None = ""
    is_path: bool = False


class DaemonSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename="kebab", kw_only=True):
    """The settings, in the order of the help. Flags, keys of the file and `for_processes` derive from the fields."""

    # fmt: off
    state_dir: Annotated[str, Setting(
        "Directory for data that survives a reboot [{default}].", is_path=True,
    )] = "/var/lib/covey"
    run_dir: Annotated[str, Setting(
        "Directory for sockets and network namespaces, which do not survive a reboot [{default}].", is_path=True,
    )] = "/run/covey"
    node_name: Annotated[str, Setting("Name of this node [the host name].")] = ""
    cpus: Annotated[float, Setting("Number of CPUs available to tasks [all].", into="nano_cpus")] = 0
    memory: Annotated[str, Setting("Amount of memory available to tasks, such as 2g [all].", into="memory_bytes")] = ""
    generic_resource: Annotated[tuple[str, ...], Setting(
        "Generic resource of this node: gpu=UUID-1 for a named one, gpu=nvidia.com/gpu=0 for one that is passed in, or"
        " ssd=3 for a number; repeatable.", into="generic_resources",
    )] = ()
    allow: Annotated[tuple[str, ...], Setting(
        "Access to this host that tasks may be granted: privileged, host-pid, host-ipc, devices (all), or "
        "some devices, such as /dev/ttyUSB* or nvidia.com/gpu=*; repeatable [none].", into="allowed",
    )] = ()
    cdi_spec_dir: Annotated[tuple[str, ...], Setting(
        "Directory with CDI files, which describe devices; repeatable, later ones win [/etc/cdi, /var/run/cdi].",
        into="cdi_spec_dirs", is_path=True,
    )] = CDI_SPEC_DIRS
    label: Annotated[tuple[str, ...], Setting(
        "Engine label, KEY=VALUE, for constraints on engine.labels.KEY; repeatable.", into="engine_labels",
    )] = ()
    cgroup_parent: Annotated[str, Setting("Parent cgroup of all tasks [{default}].", is_path=True)] = "/covey"
    resolv_conf: Annotated[str, Setting(
        "File with the DNS servers for names outside the cluster [{default}].", is_path=True,
    )] = "/etc/resolv.conf"
    gateway_subnet: Annotated[str, Setting(
        "Subnet of the bridge over which tasks reach the outside [a free private one].",
    )] = ""
    block_subnet: Annotated[tuple[str, ...], Setting(
        "Address or subnet to which tasks must not connect, except for DNS; repeatable. The clouds' metadata addresses "
        "are blocked too, unless the list is empty or has the word none.", into="blocked_subnets",
    )] = _METADATA_ADDRESSES
    forward_other: Annotated[bool, Setting(
        "Let this host route between its other links, as a router or VPN gateway does [only if its sysctl files turn "
        "forwarding on].",
    )] = False
    docker_socket: Annotated[str, Setting(
        "Socket on which this host serves Docker's clients, such as /run/covey-docker/docker.sock [none].",
        is_path=True,
    )] = ""
    replace_docker_socket: Annotated[bool, Setting(
        "Give tasks that bind /var/run/docker.sock Covey's socket, even if Docker runs on this host.",
    )] = False
    no_routes: Annotated[bool, Setting(
        "Do not serve routes on this node: it runs no proxy, and gets no certificate keys.",
    )] = False
    docker_address: Annotated[str, Setting(
        "Address on which a manager serves Docker's clients with client certificates, such as 0.0.0.0:2376 [none].",
    )] = ""
    docker_name: Annotated[tuple[str, ...], Setting(
        "Additional name or address by which Docker's clients reach this host; repeatable. The host's own are included.",
        into="docker_names",
    )] = ()
    metrics_address: Annotated[str, Setting(
        "Address on which this host serves its metrics to Prometheus, such as 127.0.0.1:9323 [none].",
    )] = ""
    metrics_certificate: Annotated[str, Setting(
        "PEM file with a certificate and its key, to serve the metrics by TLS [none: without TLS].", is_path=True,
    )] = ""
    insecure_registry: Annotated[tuple[str, ...], Setting(
        "Registry, HOST or HOST:PORT, that may use HTTP or an unverified certificate; repeatable.",
        into="insecure_registries",
    )] = ()
    registry_mirror: Annotated[tuple[str, ...], Setting(
        "Mirror to try before a registry, such as docker.io=mirror.example.com:5000; repeatable.",
        into="registry_mirrors",
    )] = ()
    registry_ca: Annotated[tuple[str, ...], Setting(
        "PEM file with the certificate authority of a registry, REGISTRY=FILE; repeatable.",
    )] = ()
    signature_policy: Annotated[str, Setting(
        "File that says which images must be signed, and by whom [/etc/containers/policy.json].", is_path=True,
    )] = ""
    image_gc_high_threshold: Annotated[int, Setting(
        "Disk use in percent above which unused images are removed; 100 for never [{default}].",
        into="image_disk_high_percent",
    )] = limits.image_disk_high_percent
    image_gc_low_threshold: Annotated[int, Setting(
        "Disk use in percent at which the removal of unused images stops [{default}].", into="image_disk_low_percent",
    )] = limits.image_disk_low_percent
    image_gc_min_age: Annotated[str, Setting(
        "How long an image must have been unused before it can be removed [2m].", into="image_age_min_ns",
    )] = f"{limits.image_age_min_ns // 1_000_000_000}s"
    image_gc_max_age: Annotated[str, Setting(
        "How long an image can be unused before it is removed even if there is space, such as 720h [no limit].",
        into="image_age_max_ns",
    )] = "0"
    trash_retention: Annotated[str, Setting(
        "How long removed volumes and files of containers stay in the trash; 0 turns it off [{default}].",
        into="trash_retention_ns",
    )] = f"{limits.trash_retention_ns // 3_600_000_000_000}h"
    usage_history: Annotated[str, Setting(
        "How long the node keeps the history of its usage; 0 turns that off, and deletes it [{default}].",
        into="usage_history_ns",
    )] = f"{limits.usage_history_ns // 3_600_000_000_000}h"
    log_level: Annotated[str, Setting(
        "Log level: debug, info, warning or error; and for parts, as in info,manager.raft=debug [{default}].",
    )] = "info"
    log_format: Annotated[str, Setting("Format of the log: text or json [{default}].")] = "text"
    log_driver: Annotated[str, Setting(
        "Log driver for containers whose service does not set one: journald, syslog, fluentd or gelf [json-file].",
        into="container_log",
    )] = ""
    log_opt: Annotated[tuple[str, ...], Setting(
        "Option of that log driver, KEY=VALUE; repeatable.", into="container_log",
    )] = ()
    otlp_endpoint: Annotated[str, Setting(
        "URL of an OpenTelemetry collector for the steps of tasks, such as http://192.0.2.7:4318/v1/traces [none].",
    )] = ""
    unlock_key_file: Annotated[str, Setting(
        "File with unlock keys, one per line, by which a locked manager unlocks itself [none].", into=None, is_path=True,
    )] = ""
    # fmt: on

    def for_processes(self) -> dict[str, Any]:
        """Return the values for the fields of `NodeConfig`."""
        names = {each.into or field.name: field.name for field, each in _declared() if each.into is not None}
        return {
            into: getattr(self, into if hasattr(DaemonSettings, into) else name)
            for into, name in names.items()
        }

    @property
    def image_age_min_ns(self) -> int:
        """The age from which unused images can be removed."""
        return _age("--image-gc-min-age", self.image_gc_min_age)

    @property
    def image_age_max_ns(self) -> int:
        """The age at which unused images are always removed; 0 means never."""
        return _age("--image-gc-max-age", self.image_gc_max_age)

    @property
    def trash_retention_ns(self) -> int:
        """How long the trash keeps its entries; 0 means that it is off."""
        return _age("--trash-retention", self.trash_retention)

    @property
    def usage_history_ns(self) -> int:
        """How long the usage history is kept; 0 means that it is off."""
        kept_ns, hours_max = (
            _age("--usage-history", self.usage_history),
            limits.usage_history_range_s_max // 3_600,
        )
        if kept_ns and not 1 <= kept_ns / 3.6e12 <= hours_max:
            raise InvalidArgument(
                f"--usage-history {self.usage_history!r} is not 0, or from 1h to {hours_max}h"
            )
        return kept_ns

    @property
    def container_log(self) -> LogConfig:
        """The default for the logs of containers. Raises `InvalidArgument`."""
        if wrong := [each for each in self.log_opt if "=" not in each]:
            raise InvalidArgument(f"--log-opt {wrong[0]!r} is not KEY=VALUE, such as max-size=10m")
        if self.log_driver == "none":  # managers could not say why a task has no output
            raise InvalidArgument(
                "--log-driver none is only for services; to keep less, use --log-opt max-size"
            )
        log = LogConfig(
            self.log_driver, {key: value for key, _, value in (each.partition("=") for each in self.log_opt)}
        )
        check_log(log)
        return log

    @property
    def nano_cpus(self) -> int:
        """The CPUs that tasks can reserve, in billionths; 0 means all."""
        return round(self.cpus * 1_000_000_000)

    @property
    def memory_bytes(self) -> int:
        """The memory that tasks can reserve; 0 means all."""
        try:
            return size_bytes(self.memory or "0")
        except InvalidArgument:
            raise InvalidArgument(
                f"memory {self.memory!r} is not a size; write a number and k, m, g or t, such as 2g"
            ) from None

    @property
    def generic_resources(self) -> tuple[GenericResource, ...]:
        """The generic resources that tasks can reserve. Raises `InvalidArgument`."""
        return generic.offered(self.generic_resource, "--generic-resource")

    @property
    def blocked_subnets(self) -> tuple[str, ...]:
        """The subnets of `block_subnet`, in their usual form. To block one more does not open the metadata addresses."""
        given = set(self.block_subnet)
        if given and _NO_METADATA not in given:
            given.update(_METADATA_ADDRESSES)
        try:
            return tuple(sorted(set(map(allowed_subnet, given - {_NO_METADATA}))))
        except InvalidArgument as error:
            raise InvalidArgument(f"--block-subnet: {error}") from None

    @property
    def engine_labels(self) -> dict[str, str]:
        """The labels for constraints and preferences on `engine.labels.KEY`. Raises `InvalidArgument`."""
        return _labels(self.label)


def _declared() -> list[tuple[FieldInfo, Setting]]:
    return [(field, get_args(field.type)[1]) for field in msgspec.structs.fields(DaemonSettings)]


def setting_flags() -> list[click.Option]:
    """Return the flag of each setting. Flags have no defaults, so that one that is not given leaves the file's value."""
    flags = []
    for field, setting in _declared():
        kind = get_args(field.type)[0]
        text = setting.help.replace("{default}", str(field.default))
        flags.append(click.Option([f"--{field.encode_name}"], help=text, **_FLAG_KINDS[kind]))
    return flags


def load(file: Path | None, flags: Mapping[str, Any]) -> DaemonSettings:
    """Read the configuration file, apply the given flags, and check the result. The default file may be missing."""
    source = str(file or DEFAULT_FILE)
    HostMounts().require(source)
    values = _read(file) if file is not None else _read_default()
    values.update({name.replace("_", "-"): value for name, value in flags.items() if value not in (None, ())})
    values.setdefault("node-name", socket.gethostname())
    try:
        settings = msgspec.convert(values, DaemonSettings)
    except msgspec.ValidationError as error:
        known = ", ".join(field.encode_name for field in msgspec.structs.fields(DaemonSettings))
        raise InvalidArgument(f"{source}: {error}; the settings are {known}") from error
    if _SLICE.fullmatch(settings.cgroup_parent):  # as Docker takes it, and systemd names it
        settings = replace(settings, cgroup_parent=f"/{settings.cgroup_parent}")
    _check(settings)
    return settings


def _age(flag: str, text: str) -> int:
    try:
        return duration_ns(text)
    except InvalidArgument as error:
        raise InvalidArgument(f"{flag} {error}") from None


def _labels(texts: tuple[str, ...]) -> dict[str, str]:
    """Parse labels such as `disk=ssd` or `disk`. Their keys must be valid in constraints."""
    found = dict[str, str]()
    for text in texts:
        key, _, value = text.partition("=")
        if not _LABEL.fullmatch(key):
            raise InvalidArgument(
                f"--label {text!r} is not KEY=VALUE, such as disk=ssd; use letters, digits, -, _ and . in the key"
            )
        if key in found:
            raise InvalidArgument(f"--label {key}={found[key]} and {text}: use each key once")
        found[key] = value
    size = sum(len(text.encode()) for text in texts)
    if size > limits.engine_labels_bytes_max:
        most = limits.engine_labels_bytes_max
        raise InvalidArgument(
            f"--label: {size} bytes are more than the maximum of {most}; use covey node update --label-add instead"
        )
    return found


def _read_default() -> dict[str, Any]:
    return _read(DEFAULT_FILE) if DEFAULT_FILE.exists() else {}


def _read(file: Path) -> dict[str, Any]:
    if not file.exists():
        raise InvalidArgument(f"the configuration file {file} does not exist")
    try:
        return tomllib.loads(text_files.read_stored_text(file))
    except tomllib.TOMLDecodeError as error:
        raise InvalidArgument(f"{file} is not valid TOML: {error}") from error


def _is_file(path: str) -> bool:
    """Raises `NotMounted` if the file may yet come with its disk. That is no invalid setting."""
    if not Path(path).is_file():
        HostMounts().require(path)
    return Path(path).is_file()


def _check(settings: DaemonSettings) -> None:
    _check_paths(settings)
    _check_addresses(settings)
    name = settings.node_name
    if not name or not name.isprintable() or len(name) > limits.hostname_length_chars_max or " " in name:
        raise InvalidArgument(f"--node-name {name!r} is not a valid host name; use letters, digits, - and .")
    host_cpus = os.cpu_count() or 1
    if not 0 <= settings.cpus <= host_cpus:
        raise InvalidArgument(f"--cpus {settings.cpus:g} is not between 0 and the {host_cpus} this host has")
    if settings.memory and settings.memory_bytes < limits.memory_bytes_min:
        raise InvalidArgument(f"--memory {settings.memory!r} is less than {limits.memory_bytes_min} bytes")
    _check_images(settings)
    _ = settings.trash_retention_ns, settings.usage_history_ns
    if settings.gateway_subnet:
        _check_gateway_subnet(settings.gateway_subnet)
    _ = (
        settings.generic_resources,
        settings.engine_labels,
        settings.blocked_subnets,
    )  # these raise errors
    node_access.check_allowed(settings.allow)
    _check_logs(settings)
    if settings.otlp_endpoint and not _URL.fullmatch(settings.otlp_endpoint):
        raise InvalidArgument(
            f"--otlp-endpoint {settings.otlp_endpoint!r} is not a URL such as http://192.0.2.7:4318/v1/traces; "
            "credentials belong in OTEL_EXPORTER_OTLP_HEADERS"
        )


def _check_paths(settings: DaemonSettings) -> None:
    if settings.unlock_key_file.strip().startswith("SWMKEY"):  # the error below would log it
        raise InvalidArgument("--unlock-key-file takes the path of a file with the key, not the key itself")
    for field, setting in _declared():
        value = getattr(settings, field.name)
        if setting.is_path and value != field.default:
            for path in (value,) if isinstance(value, str) else value:
                if not path.startswith("/") or "\0" in path or ".." in Path(path).parts:
                    raise InvalidArgument(f"--{field.encode_name} {path!r} is not an absolute path")
    if Path(settings.state_dir) == Path(settings.run_dir):
        raise InvalidArgument(
            f"--state-dir and --run-dir are both {settings.run_dir!r}; use different directories"
        )
    sockets = "metrics-page/metrics.sock" if settings.metrics_address else "manager.sock"
    sockets = "docker-read-only/docker.sock" if settings.docker_socket else sockets
    longest = os.fsencode(Path(settings.run_dir) / sockets)
    if len(longest) > limits.unix_path_bytes_max:
        raise InvalidArgument(
            f"--run-dir {settings.run_dir!r} is too long: the paths of sockets in it may have at most "
            f"{limits.unix_path_bytes_max} bytes; choose a shorter one"
        )
    if len(os.fsencode(settings.docker_socket)) > limits.unix_path_bytes_max:
        raise InvalidArgument(
            f"--docker-socket {settings.docker_socket!r} is too long: a socket's path may have at most "
            f"{limits.unix_path_bytes_max} bytes"
        )


def _check_images(settings: DaemonSettings) -> None:
    for registry in settings.insecure_registry:
        if not REGISTRY.fullmatch(registry):
            raise InvalidArgument(
                f"--insecure-registry {registry!r} is not HOST or HOST:PORT, without http:// and path"
            )
    parse_mirrors(settings.registry_mirror)
    for registry, file in parse_ca_files(settings.registry_ca):
        if not _is_file(file):
            raise InvalidArgument(f"--registry-ca {registry}={file}: there is no such file")
    if settings.signature_policy and not _is_file(settings.signature_policy):
        raise InvalidArgument(f"--signature-policy {settings.signature_policy}: there is no such file")
    low, high = settings.image_gc_low_threshold, settings.image_gc_high_threshold
    if not 0 <= low < high <= 100:
        raise InvalidArgument(
            f"--image-gc-low-threshold {low} and --image-gc-high-threshold {high} must be "
            "percentages, and the first must be lower"
        )
    age_min_ns, age_max_ns = settings.image_age_min_ns, settings.image_age_max_ns
    if 0 < age_max_ns <= age_min_ns:
        raise InvalidArgument(
            f"--image-gc-max-age {settings.image_gc_max_age} is not above --image-gc-min-age {settings.image_gc_min_age}"
        )


def _check_logs(settings: DaemonSettings) -> None:
    _ = settings.container_log  # it raises an error with the reason
    if settings.log_format not in logs.FORMATS:
        raise InvalidArgument(f"--log-format {settings.log_format!r} is not one of {', '.join(logs.FORMATS)}")
    try:
        logs.parse_levels(settings.log_level)
    except InvalidArgument as error:
        raise InvalidArgument(f"--log-level {settings.log_level!r}: {error}") from None


def _check_addresses(settings: DaemonSettings) -> None:
    if settings.docker_address:
        _check_address("docker", settings.docker_address, limits.docker_port)
    for name in settings.docker_name:
        if not is_server_name(name):
            raise InvalidArgument(f"--docker-name {name!r} is not a host name or IP address")
    if settings.metrics_address:
        _check_address("metrics", settings.metrics_address, limits.metrics_port)


def _check_address(what: str, text: str, default_port: int) -> None:
    try:
        port = parse_listen_address(text, default_port)[1]
    except InvalidArgument as error:
        raise InvalidArgument(f"--{what}-address {error}") from None
    if port in (limits.control_port, limits.bootstrap_port):
        raise InvalidArgument(f"--{what}-address {text}: managers use this port; use {default_port}")


def _check_gateway_subnet(text: str) -> None:
    smallest = limits.gateway_subnet_prefix_length_max
    try:
        subnet = IPv4Network(text)
    except ValueError as error:
        raise InvalidArgument(
            f"--gateway-subnet {text!r} is not an IPv4 subnet ({error}); write it like 172.29.0.0/16"
        ) from error
    unusable = subnet.is_global or subnet.is_loopback or subnet.is_link_local or subnet.is_reserved
    if unusable or subnet.is_multicast or subnet.prefixlen > smallest:
        raise InvalidArgument(
            f"--gateway-subnet {text}: use a private subnet of /{smallest} or larger, such as 172.29.0.0/16"
        )

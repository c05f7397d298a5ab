"""The settings of coveyd: `/etc/covey/coveyd.toml`, overridden by flags. Errors name the setting and the remedy."""

import os
import re
import socket
import tomllib
from collections.abc import Mapping
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.io import logs, text_files
from covey.model import generic, node_access
from covey.model.address import is_server_name, parse_listen_address
from covey.model.log_drivers import check_log
from covey.model.node_config import CDI_SPEC_DIRS
from covey.model.quantity import duration_ns, size_bytes
from covey.model.registries import REGISTRY, parse_ca_files, parse_mirrors
from covey.model.specs import GenericResource, LogConfig

DEFAULT_FILE = Path("/etc/covey/coveyd.toml")
_LABEL = re.compile(r"[A-Za-z0-9_.-]+")
_SLICE = re.compile(r"[^/]+\.slice")

_URL = re.compile(r"https?://[^/@?#\s]+/[^@?#\s]*")  # without credentials


class DaemonSettings(msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename="kebab", kw_only=True):
    """The settings, checked. In the file they are called like the flags (`state-dir = "..."`).

    `cpus` and `memory` are available to tasks; 0 and "" mean all of the host. `generic_resource` has the
    generic resources of the node, which are known only from here. `label` has engine labels
    (`engine.labels.KEY`); node labels are set with `covey node update`. `gateway_subnet` is that of the bridge over which
    tasks reach the outside; "" to choose a free one. `docker_socket` is where this host serves Docker's clients; ""
    for no such socket. With `replace_docker_socket`, tasks that bind /var/run/docker.sock get Covey's socket even if
    Docker runs on the host. `docker_address` is where a manager serves them by TCP, with a certificate that has all names
    and addresses of the host, and those in `docker_name`. `log_level` may have levels for parts, too
    (`covey.io.logs.parse_levels`). `metrics_address` is where Prometheus gets this host's metrics, by TLS if
    `metrics_certificate` names a PEM file with a certificate and its key. `otlp_endpoint` is where a manager sends
    traces. `registry_mirror` and `registry_ca` have mirrors and certificate authorities of registries
    (`covey.model.registries`). `image_gc_...` say when unused images are removed: above the high threshold of the disk's
    use, in percent, until it is at the low one, or at the maximum age. With a key in `unlock_key_file`, a locked manager
    unlocks itself. `allow` is the access to this host that tasks may have (`covey.model.node_access`), and
    `cdi_spec_dir` where CDI files are; later directories win.
    `log_driver` and `log_opt` are for containers whose services name no other driver.
    `signature_policy` is used in place of /etc/containers/policy.json.
    With `no_routes`, this node runs no proxy for routes, and gets none of their keys.
    """

    state_dir: str = "/var/lib/covey"
    run_dir: str = "/run/covey"
    node_name: str = ""
    cpus: float = 0
    memory: str = ""
    cgroup_parent: str = "/covey"
    resolv_conf: str = "/etc/resolv.conf"
    insecure_registry: tuple[str, ...] = ()
    log_level: str = "info"
    generic_resource: tuple[str, ...] = ()
    label: tuple[str, ...] = ()
    gateway_subnet: str = ""
    docker_socket: str = ""
    replace_docker_socket: bool = False
    docker_address: str = ""
    docker_name: tuple[str, ...] = ()
    log_format: str = "text"
    metrics_address: str = ""
    otlp_endpoint: str = ""
    metrics_certificate: str = ""
    registry_mirror: tuple[str, ...] = ()
    registry_ca: tuple[str, ...] = ()
    image_gc_high_threshold: int = limits.image_disk_high_percent
    image_gc_low_threshold: int = limits.image_disk_low_percent
    image_gc_min_age: str = f"{limits.image_age_min_ns // 1_000_000_000}s"
    image_gc_max_age: str = "0"
    unlock_key_file: str = ""
    allow: tuple[str, ...] = ()
    cdi_spec_dir: tuple[str, ...] = CDI_SPEC_DIRS
    signature_policy: str = ""
    log_driver: str = ""
    log_opt: tuple[str, ...] = ()
    no_routes: bool = False

    @property
    def image_ages_ns(self) -> tuple[int, int]:
        """The ages from which unused images can be removed, and are always removed; 0 means never for the second."""
        return _age("min", self.image_gc_min_age), _age("max", self.image_gc_max_age)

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
    def engine_labels(self) -> dict[str, str]:
        """The labels for constraints and preferences on `engine.labels.KEY`. Raises `InvalidArgument`."""
        return _labels(self.label)


def load(file: Path | None, flags: Mapping[str, Any]) -> DaemonSettings:
    """Read the configuration file, apply the given flags, and check the result. The default file may be missing."""
    source = str(file or DEFAULT_FILE)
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


def _age(which: str, text: str) -> int:
    try:
        return duration_ns(text)
    except InvalidArgument as error:
        raise InvalidArgument(f"--image-gc-{which}-age {error}") from None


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
        return tomllib.loads(text_files.read_text(file))
    except tomllib.TOMLDecodeError as error:
        raise InvalidArgument(f"{file} is not valid TOML: {error}") from error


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
    if settings.gateway_subnet:
        _check_gateway_subnet(settings.gateway_subnet)
    _ = settings.generic_resources, settings.engine_labels  # these raise an error with the reason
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
    for flag, path in (
        ("state-dir", settings.state_dir),
        ("run-dir", settings.run_dir),
        ("resolv-conf", settings.resolv_conf),
        ("cgroup-parent", settings.cgroup_parent),
        ("docker-socket", settings.docker_socket or "/"),
        ("metrics-certificate", settings.metrics_certificate or "/"),
        ("signature-policy", settings.signature_policy or "/"),
        ("unlock-key-file", settings.unlock_key_file or "/"),
        *(("cdi-spec-dir", each) for each in settings.cdi_spec_dir),
    ):
        if not path.startswith("/") or "\0" in path or ".." in Path(path).parts:
            raise InvalidArgument(f"--{flag} {path!r} is not an absolute path")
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
        if not Path(file).is_file():
            raise InvalidArgument(f"--registry-ca {registry}={file}: there is no such file")
    if settings.signature_policy and not Path(settings.signature_policy).is_file():
        raise InvalidArgument(f"--signature-policy {settings.signature_policy}: there is no such file")
    low, high = settings.image_gc_low_threshold, settings.image_gc_high_threshold
    if not 0 <= low < high <= 100:
        raise InvalidArgument(
            f"--image-gc-low-threshold {low} and --image-gc-high-threshold {high} must be percentages, and the first one "
            "the lower one"
        )
    age_min_ns, age_max_ns = settings.image_ages_ns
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

"""Runs the checks of managers on the specs of a stack, and finds the key that has what they refuse."""

from collections.abc import Generator, Mapping
from contextlib import contextmanager

from msgspec import Struct

from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec, NetworkSpec, ServiceSpec
from covey.option import fields_of
from covey.parse.labelled_options import LABELLED_OPTIONS
from covey.validation.networks import check_network
from covey.validation.validate import check_service, doubts_about, risks_of

from .problems import Path, Problems
from .stack import PASS_THROUGH, ComposeBlkio, ComposeHealthCheck, ComposeRestartPolicy, ComposeUpdateConfig


def _section(prefix: str, path: str, kind: type[Struct]) -> dict[str, str]:
    """Return the keys of a section by their options, which have the same names: `update-delay` is `delay`."""
    return {prefix + name.replace("_", "-"): f"{path}/{name}" for name in kind.__struct_fields__}


_LABELS = {field.name: field.label for field in fields_of(ContainerSpec)}

KEYS: Mapping[str, Mapping[str, str]] = {
    "services": {
        **{_LABELS[target.field]: key for key, (_, target) in PASS_THROUGH.items()},
        **{each.name: f"{each.key} deploy/labels/{each.label}" for each in LABELLED_OPTIONS},
        **_section("", "blkio_config", ComposeBlkio),
        **_section("health-", "healthcheck", ComposeHealthCheck),
        **_section("restart-", "deploy/restart_policy", ComposeRestartPolicy),
        **_section("update-", "deploy/update_config", ComposeUpdateConfig),
        **_section("rollback-", "deploy/rollback_config", ComposeUpdateConfig),
        **dict.fromkeys(("replicas", "total-completions", "max-concurrent"), "deploy/replicas scale"),
        "blkio-weight": "blkio_config/weight",
        "config": "configs",
        "constraint": "deploy/placement/constraints",
        "container-label": "labels",
        "device": "devices",
        "dns-option": "dns_opt",
        "env": "environment env_file",
        "generic-resource": "deploy/resources/reservations gpus",
        "health-cmd": "healthcheck/test",
        "image-digest": "image",
        "labels": "deploy/labels",
        "limit-cpu": "deploy/resources/limits/cpus cpus",
        "limit-memory": "deploy/resources/limits/memory mem_limit",
        "limit-pids": "deploy/resources/limits/pids pids_limit",
        "mount": "volumes tmpfs",
        "network": "networks",
        "network-of": "network_mode",
        "no-healthcheck": "healthcheck/test",
        "placement-pref": "deploy/placement/preferences",
        "publish": "ports",
        "replicas-max-per-node": "deploy/placement/max_replicas_per_node",
        "reserve-cpu": "deploy/resources/reservations/cpus",
        "reserve-memory": "deploy/resources/reservations/memory mem_reservation",
        "secret": "secrets",
        "ulimit": "ulimits",
    },
    "networks": {"opt": "driver_opts", "ipv4": "enable_ipv4"},
}
"""The key for an option, by its label. Of several, the first counts that a file has. Others have their option's name."""

PARTS: Mapping[str, str] = {
    **dict.fromkeys(("bind-propagation", "bind-recursive", "tmpfs-mode", "tmpfs-size"), "volumes tmpfs"),
    **dict.fromkeys(("volume-driver", "volume-label", "volume-opt", "volume-subpath"), "volumes"),
    **dict.fromkeys(("subnet", "gateway", "ip-range", "aux-address"), "ipam/config"),
    **dict.fromkeys(("ip", "ip6"), "networks"),
    "log-opt": "logging",
    "published-address": "ports",
}
"""The same for options that are only a part of their key's value. So their errors keep their names."""


def check_as_managers(
    services: Mapping[str, ServiceSpec], networks: Mapping[str, NetworkSpec], problems: Problems
) -> None:
    """Note what any cluster would refuse, of the specs without an error so far. They are by the names in the files."""
    for key, spec in services.items():
        with blaming(("services", key), problems):
            check_service(spec, vxlan_port=0)  # clusters choose their own
            risks = risks_of(spec)
            for field, message in doubts_about(spec):
                at = _path_of(field, ("services", key), problems)
                problems.warn(problems.place_of(at), at, message, is_risk=(field, message) in risks)
    for key, network in networks.items():
        with blaming(("networks", key), problems):
            check_network(network)


@contextmanager
def blaming(path: Path, problems: Problems) -> Generator[None]:
    """Note a value that is refused within at its key in the service or network at `path`, or else at that itself."""
    try:
        yield
    except InvalidArgument as error:
        if problems.has_error(path):
            return
        field, message = error.field, str(error)
        at = _path_of(field, path, problems)
        if at != path and field not in PARTS:
            message = message.removeprefix(f"{field}: ")  # the key says it
        problems.error(problems.place_of(at), at, message)


def _path_of(field: str, path: Path, problems: Problems) -> Path:
    """Find the key of an option in the service or network at `path`; that itself if the files have none."""
    keys = PARTS.get(field) or KEYS[path[0]].get(field) or field.replace("-", "_")
    paths = ((*path, *key.split("/")) for key in keys.split())
    return next((each for each in paths if each in problems.places), path)

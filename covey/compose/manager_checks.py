"""Runs the checks of managers on the specs of a stack, and finds the line of what they refuse."""

from collections.abc import Mapping

from covey.errors import Refused
from covey.model.specs import NetworkSpec, ServiceSpec
from covey.validation.networks import check_network
from covey.validation.validate import check_service

from .problems import Path, Problems

_SERVICE_KEYS = {
    "allow": "network_mode",
    "args": "command",
    "bind-": "volumes",
    "cap-add": "cap_add",
    "cap-drop": "cap_drop",
    "config": "configs",
    "constraint": "deploy.placement.constraints",
    "container-label": "labels",
    "depends-on": "depends_on",
    "dns-option": "dns_opt",
    "dns-search": "dns_search",
    "dns": "dns",
    "blkio-weight": "blkio_config.weight",
    "device-": "blkio_config",
    "device": "devices",
    "entrypoint": "entrypoint",
    "generic-resource": "deploy.resources.reservations",
    "group": "group_add",
    "health-": "healthcheck",
    "hostname": "hostname",
    "host": "extra_hosts",
    "labels": "deploy.labels",
    "limit-": "deploy.resources.limits",
    "mount": "volumes",
    "network": "networks",
    "oom-score-adj": "oom_score_adj",
    "placement-pref": "deploy.placement.preferences",
    "publish": "ports",
    "replicas": "deploy.replicas",
    "reserve-": "deploy.resources.reservations",
    "restart-": "deploy.restart_policy",
    "rollback-": "deploy.rollback_config",
    "route": "x-route",
    "secret": "secrets",
    "security-opt": "security_opt",
    "shm-size": "shm_size",
    "stop-grace": "stop_grace_period",
    "stop-signal": "stop_signal",
    "sysctl": "sysctls",
    "ulimit": "ulimits",
    "update-": "deploy.update_config",
    "user": "user",
    "volume-": "volumes",
    "workdir": "working_dir",
}
"""The keys of a service by how the errors about them begin, which is with the name of a flag."""

_NETWORK_KEYS = {
    "opt": "driver_opts",
    "labels": "labels",
    "name": "name",
    **dict.fromkeys(("subnet", "gateway", "ip-range", "aux-address"), "ipam.config"),
}


def check_as_managers(
    services: Mapping[str, ServiceSpec], networks: Mapping[str, NetworkSpec], problems: Problems
) -> None:
    """Note what any cluster would refuse, of the specs without an error so far. They are by the names in the files."""
    for key, spec in services.items():
        try:
            check_service(spec, vxlan_port=0)  # clusters choose their own
        except Refused as error:
            _note(problems, ("services", key), _SERVICE_KEYS, str(error))
    for key, network in networks.items():
        try:
            check_network(network)
        except Refused as error:
            _note(problems, ("networks", key), _NETWORK_KEYS, str(error))


def _note(problems: Problems, path: Path, keys: Mapping[str, str], message: str) -> None:
    if problems.has_error(path):
        return
    key = next((key for begin, key in keys.items() if message.startswith(begin)), "")
    if key and (whole := (*path, *key.split("."))) in problems.places:
        path, message = whole, message.partition(": ")[2] or message
    problems.error(problems.place_of(path), path, message)

"""Reads a service."""

import re
from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.networks import predefined
from covey.model.placement.sidecars import CONTAINER
from covey.parse import addresses, container
from covey.parse.labelled_options import (
    ALLOW_FROM,
    AUTOSCALE,
    BACKUP,
    BACKUP_COMMAND,
    BACKUP_DATABASE,
    CANARY,
    DATA_WAIT,
    DRAIN_TIME,
    LINGER,
    MAX_ERRORS,
    PLACE,
    ROUTE,
    ROUTE_DENY,
    ROUTE_LOGIN,
    ROUTE_RATE_LIMIT,
    SCHEDULE,
    STANDBY,
    TIME_LIMIT,
    UNHEALTHY_ACTION,
    VOLUME_SHARING,
)

from .fixed_addresses import ADDRESS_KEYS
from .items import (
    Reader,
    StackItem,
    by_name,
    checked,
    count,
    duration,
    each,
    fields,
    ignored,
    named,
    needless,
    number,
    optional_pairs,
    pairs,
    part,
    refused,
    settings,
    size,
    text,
    texts,
    truth,
    word,
)
from .read_build import build
from .read_deploy import cpus, deploy, device, generic
from .read_develop import develop
from .read_devices import DEVICE_KEYS
from .read_mounts import file_of_service, published, secret_of_service, tmpfs, volume
from .stack import (
    PASS_THROUGH,
    SERVICE_MODE,
    STARTED,
    Bytes,
    ComposeDependency,
    ComposeDeploy,
    ComposeHealthCheck,
    ComposeLogging,
    ComposeResources,
    ComposeService,
    ComposeServiceNetwork,
    ComposeUlimit,
)

_LIMITS = "write it in deploy.resources"

NO_EFFECT: Mapping[str, str] = {
    "annotations": "use labels",
    "cpu_count": _LIMITS,
    "cpu_percent": _LIMITS,
    "cpu_period": _LIMITS,
    "cpu_quota": _LIMITS,
    "cpu_rt_period": _LIMITS,
    "cpu_rt_runtime": _LIMITS,
    "cpu_shares": _LIMITS,
    "cpuset": _LIMITS,
    "device_cgroup_rules": "name the devices themselves, in devices",
    "domainname": "write the whole name in hostname",
    "driver_opts": "write them in the networks of the stack",
    "external_links": "services reach each other by name on their networks",
    "mem_swappiness": _LIMITS,
    "memswap_limit": _LIMITS,
    "models": "run the model as a service",
    "oom_kill_disable": "use oom_score_adj",
    "use_api_socket": "mount /var/run/docker.sock",
}
"""Keys that do nothing here, and do no harm by that, with what to use instead."""


def _runtime(item: StackItem) -> None:
    if item.node.value == "nvidia":
        item.warn("this has no effect; tasks get the GPUs that they reserve, as with gpus: 1")
    else:
        remedy = "the service would run in an ordinary container; leave it out to accept that"
        refused(remedy, "runc", "crun", "io.containerd.runc.v2")(item)


UNSUPPORTED: Mapping[str, Reader] = {
    "expose": needless,
    **dict.fromkeys(("attach", "cgroup", "cgroup_parent", "cgroupns_mode", "credential_spec"), ignored),
    **dict.fromkeys(("isolation", "mac_address", "provider", "storage_opt", "uts"), ignored),
    "label_file": refused("write the labels in labels"),
    "post_start": refused("run these commands in command, or in a service of their own"),
    "pre_stop": refused("let the program do this when it gets its stop_signal"),
    "runtime": _runtime,
    "volume_driver": refused("name a volume of the stack, whose driver_opts can mount NFS", "local"),
    "volumes_from": refused("name the same volumes in both services"),
}
"""The other keys that Covey does not have."""


def _command(item: StackItem) -> tuple[str, ...]:
    return texts(item) if isinstance(item.node.value, list) else container.command(text(item))


def _entrypoint(item: StackItem) -> tuple[str, ...]:
    return _command(item) or ("",)


def _links(item: StackItem) -> tuple[str, ...]:
    """Stacks take only the links that give another name: without it, that name might lead to another service."""
    if item.scope.variables.as_compose:
        return texts(item)
    found = tuple(each for each in texts(item) if len(set(each.split(":"))) > 1)
    if not found:
        item.ignore()
    return found


def _stdin_open(item: StackItem) -> bool:
    if item.scope.variables.as_compose:
        return truth(item)
    item.ignore()
    return False


def _health_test(item: StackItem) -> tuple[str, ...]:
    if not isinstance(item.node.value, list):
        return ("CMD-SHELL", text(item))
    found = texts(item)
    if found and found[0] not in ("NONE", "CMD", "CMD-SHELL"):
        raise InvalidArgument(f"the list begins with {found[0]!r}; write CMD, CMD-SHELL or NONE before it")
    return found


_HEALTH = part(
    ComposeHealthCheck,
    {
        "test": _health_test,
        "interval": duration,
        "timeout": duration,
        "start_period": duration,
        "start_interval": duration,
        "retries": count,
        "disable": truth,
    },
)


def _health(item: StackItem) -> ComposeHealthCheck:
    found = _HEALTH(item)
    if found.disable and found.test:
        raise InvalidArgument("test and disable conflict; leave one out")
    return found


_CONDITIONS = ("service_started", "service_healthy", "service_completed_successfully")
_DEPENDENCY = part(
    ComposeDependency,
    {"condition": word(*_CONDITIONS), "required": truth},
    {"restart": "a service is not restarted when one that it depends on is updated"},
)


def _depends_on(item: StackItem) -> dict[str, ComposeDependency]:
    is_list = isinstance(item.node.value, list)
    return named(STARTED)(item) if is_list else by_name(_DEPENDENCY)(item)


_NETWORK = part(
    ComposeServiceNetwork,
    {
        "aliases": texts,
        **ADDRESS_KEYS,
        **dict.fromkeys(("link_local_ips", "mac_address", "interface_name", "priority"), ignored),
    },
    {"driver_opts": "write them in the networks of the stack"},
)


def _networks(item: StackItem) -> dict[str, ComposeServiceNetwork]:
    is_list = isinstance(item.node.value, list)
    return named(ComposeServiceNetwork())(item) if is_list else by_name(_NETWORK)(item)


def _network_mode(item: StackItem) -> str:
    said = text(item)
    if said in (predefined.HOST, predefined.NONE, ""):
        return said
    if said.startswith((SERVICE_MODE, CONTAINER)) and said != SERVICE_MODE:
        return said
    if said in (predefined.BRIDGE, "default"):
        item.ignore()
    else:
        item.refuse(f"{said!r} is not none, host or service:NAME; to join a network, write it in networks")
    return ""


_LIMIT = part(ComposeUlimit, {"soft": number, "hard": number})


def _ulimit(item: StackItem) -> ComposeUlimit:
    if isinstance(item.node.value, dict):
        found = _LIMIT(item)
    else:
        found = ComposeUlimit(number(item), number(item))
    container.ulimit(f"{item.path[-1]}={found.soft}:{found.hard}")
    return found


def _extra_hosts(item: StackItem) -> tuple[str, ...]:
    if isinstance(item.node.value, dict):
        known = by_name(texts)(item)
        return tuple(sorted(addresses.host_entry(f"{name}={ip}") for name in known for ip in known[name]))
    found = list[str]()
    for said in texts(item):
        if ":" in said or "=" in said:
            found.append(addresses.host_entry(said))
        elif len(said.split()) > 1:
            item.refuse(f"{said!r} is not NAME:ADDRESS; write it like db:192.0.2.1")
        elif said:
            item.warn(f"{said!r} has no effect, as in Docker; write NAME:ADDRESS")
    return tuple(found)


def _nameservers(item: StackItem) -> tuple[str, ...]:
    return tuple(addresses.address(each) for each in texts(item))


def _restart(item: StackItem) -> str:
    said = text(item) if item.node.value is not False else "no"
    if not _RESTART.fullmatch(said):
        raise InvalidArgument(
            f"{said!r} is not one of no, always, unless-stopped, on-failure and on-failure:TIMES"
        )
    return said


_RESTART = re.compile("(no|always|unless-stopped|on-failure(:[0-9]{1,9})?)?")


def _security(item: StackItem) -> tuple[str, ...]:
    """Read the options that Covey has. Of the others, those pass that loosen something, or are for SELinux."""
    found = list[str]()
    for said in texts(item):
        name, value = [*re.split("[=:]", said, maxsplit=1), ""][:2]
        if name == "seccomp" and value not in ("unconfined", "default", "builtin"):
            found.append(f"seccomp={item.scope.absolute(value)}")
        elif name in ("seccomp", "apparmor", "no-new-privileges"):
            found.append(said)
        elif name in ("systempaths", "writable-cgroups") or (name == "label" and value != "disable"):
            item.warn(f"{said!r} has no effect; leave it out")
        elif name not in ("label", ""):
            item.refuse(f"{said!r} is not supported; use no-new-privileges, seccomp= or apparmor=")
    return tuple(found)


def _text_or_truth(item: StackItem) -> str:
    return str(item.node.value).lower() if isinstance(item.node.value, bool) else text(item)


def _no_switch(read: Reader, example: str, off: str = "none") -> Reader:
    """Return the reader of a key that people take for a switch. In quotes, `false` would be a name or a command."""

    def reader(item: StackItem) -> Any:
        said = str(item.node.value).lower()
        if item.node.value is True or said in {"false", "off", "no"} - {off}:
            raise InvalidArgument(f"{said} is not a value of this key; write {example}, or {off}")
        return read(item)

    return reader


def _gpus(item: StackItem) -> int:
    if isinstance(item.node.value, list):
        wanted = each(lambda entry: device(entry, ("gpu",)))(item)
        return sum(resource.discrete_resource_spec.value for resource in wanted)
    if item.node.value == "all":
        item.warn("a number of generic resources is reserved for each task, here gpu=1; write the number")
        return 1
    return count(item)


_ENV_FILE: Mapping[str, Reader] = {"path": text, "required": truth, "format": word("raw")}


def _env_file(item: StackItem, own: Mapping[str, str | None]) -> dict[str, str | None]:
    """Read the variables of env files: one path, or a list of paths and of maps with `path` and `required`."""
    found, variables = dict[str, str](), item.scope.variables
    for entry in item.items() if isinstance(item.node.value, list) else (item,):
        with item.problems.collect(entry.place, entry.path):
            is_map = isinstance(entry.node.value, dict)
            said: dict[str, Any] = fields(entry, _ENV_FILE) if is_map else {"path": text(entry)}
            path = entry.scope.absolute(said.get("path", ""))
            required, raw = said.get("required", True), bool(said.get("format"))
            if variables.as_compose and not raw:
                new = variables.env_file_as_compose(path, found, own, required=required)
            else:
                new = variables.env_file(path, required=required, raw=raw)
            item.problems.size_of_stack.add_pairs(new)
            found |= new
    return dict(found)


def _with_values(item: StackItem, variables: Mapping[str, str | None]) -> dict[str, str | None]:
    """Fill in variables without a value from the shell, and as Docker does, also those with an empty one."""
    found, shell = dict[str, str | None](), item.scope.variables.shell
    for name, value in variables.items():
        if not value and name in shell and not item.scope.variables.as_compose:
            if value is not None and shell[name]:
                place = item.problems.place_of((*item.path, "environment", name))
                item.problems.warn(
                    place,
                    (*item.path, "environment", name),
                    "this is empty, so it takes its value from the shell, as in Docker",
                )
            found[name] = shell[name]
        else:
            found[name] = item.scope.variables.lookup(name) if value is None else value
        if not value:
            item.problems.size_of_stack.add(chars=len(found[name] or ""))
    return found


_REFRESH = re.compile("refresh|daily|weekly|every_.+")


def _pull_policy(item: StackItem) -> str:
    policy = text(item)
    if policy in ("always", "never", "build"):
        return policy
    if _REFRESH.fullmatch(policy):
        item.warn(f"{policy} has no effect: each deploy looks for a new image of the tag; leave it out")
    elif policy not in ("", "missing", "if_not_present"):
        raise InvalidArgument(f"{policy!r} is not always, missing, if_not_present, never or build")
    return ""


_READERS_BY_TYPE: Mapping[Any, Reader] = {
    str: text,
    bool: truth,
    int: number,
    Bytes: size,
    tuple[str, ...]: texts,
    dict[str, str]: pairs,
}

_OWN: Mapping[str, Reader] = {
    **{key: _READERS_BY_TYPE[kind] for key, (kind, _) in PASS_THROUGH.items()},
    "image": checked(container.image),
    "build": build,
    "develop": develop,
    "platform": text,
    "command": _command,
    "entrypoint": _entrypoint,
    "environment": optional_pairs,
    "labels": pairs,
    "ports": published,
    "volumes": each(volume),
    "networks": _networks,
    "network_mode": _network_mode,
    "container_name": text,
    "secrets": each(secret_of_service),
    "configs": each(file_of_service),
    "depends_on": _depends_on,
    "deploy": deploy,
    "healthcheck": _health,
    "logging": part(ComposeLogging, {"driver": text, "options": pairs}),
    "restart": _restart,
    "stop_grace_period": duration,
    "init": truth,
    "cap_add": texts,
    "cap_drop": texts,
    "security_opt": _security,
    "ulimits": by_name(_ulimit),
    "pull_policy": _pull_policy,
    "dns": _nameservers,
    "dns_search": texts,
    "dns_opt": texts,
    "extra_hosts": _extra_hosts,
    "profiles": texts,
    "links": _links,
    "stdin_open": _stdin_open,
    **DEVICE_KEYS,
}

_ELSEWHERE: Mapping[str, Reader] = {
    "env_file": lambda item: item,
    "tmpfs": tmpfs,
    "extends": lambda item: None,
    "no_new_privileges": truth,
    "scale": count,
    "cpus": cpus,
    "mem_limit": size,
    "mem_reservation": size,
    "pids_limit": number,
    "gpus": _gpus,
    VOLUME_SHARING.key: _no_switch(checked(VOLUME_SHARING.parse), "shared or separate", "auto"),
    DATA_WAIT.key: _no_switch(checked(DATA_WAIT.parse), "a duration or forever", "default"),
    DRAIN_TIME.key: checked(DRAIN_TIME.parse),
    LINGER.key: checked(LINGER.parse),
    AUTOSCALE.key: checked(AUTOSCALE.parse, settings),
    SCHEDULE.key: _no_switch(checked(SCHEDULE.parse), "a schedule such as '30 2 * * *'"),
    TIME_LIMIT.key: checked(TIME_LIMIT.parse),
    UNHEALTHY_ACTION.key: checked(UNHEALTHY_ACTION.parse),
    BACKUP.key: _no_switch(checked(BACKUP.parse), "a schedule such as '30 2 * * *'"),
    BACKUP_COMMAND.key: _no_switch(checked(BACKUP_COMMAND.parse), "a command"),
    BACKUP_DATABASE.key: _no_switch(checked(BACKUP_DATABASE.parse), "a database such as postgres"),
    STANDBY.key: checked(STANDBY.parse, _text_or_truth),
    CANARY.key: checked(CANARY.parse),
    MAX_ERRORS.key: checked(MAX_ERRORS.parse),
    PLACE.key: checked(PLACE.parse),
    ALLOW_FROM.key: _no_switch(
        checked(ALLOW_FROM.parse, lambda item: ",".join(texts(item))),
        "addresses or subnets",
        "any to admit everybody",
    ),
    ROUTE_LOGIN.key: _no_switch(checked(ROUTE_LOGIN.parse), "the name of a secret"),
    ROUTE_DENY.key: _no_switch(
        checked(ROUTE_DENY.parse, lambda item: ",".join(texts(item))), "addresses or subnets"
    ),
    ROUTE_RATE_LIMIT.key: _no_switch(
        checked(ROUTE_RATE_LIMIT.parse, lambda item: ",".join(texts(item))), "a limit such as 50/s"
    ),
    ROUTE.key: _no_switch(
        checked(ROUTE.parse, lambda item: ",".join(texts(item)) or "none"), "a host name", "off"
    ),
}
"""Keys whose values belong to fields with other names. Most are those of plain Compose files."""


def service(item: StackItem) -> tuple[ComposeService, dict[str, str | None]]:
    """Read one definition of a service, and apart from it the variables of its env files."""
    found = fields(item, {**_OWN, **_ELSEWHERE, **UNSUPPORTED}, NO_EFFECT)
    own = ComposeService(**{key: value for key, value in found.items() if key in _OWN})
    security = ("no-new-privileges",) if found.get("no_new_privileges") else ()
    _warn_of_short_keys(item, own.deploy, found)
    complete = replace(
        own,
        environment=_with_values(item, own.environment),
        volumes=(*own.volumes, *found.get("tmpfs", ())),
        security_opt=(*own.security_opt, *security),
        deploy=_with_short_keys(own.deploy, found),
        data_wait=found.get(DATA_WAIT.key, ""),
        drain_time=found.get(DRAIN_TIME.key, ""),
        linger=found.get(LINGER.key, ""),
        autoscale=found.get(AUTOSCALE.key, ""),
        schedule=found.get(SCHEDULE.key, ""),
        time_limit=found.get(TIME_LIMIT.key, ""),
        unhealthy_action=found.get(UNHEALTHY_ACTION.key, ""),
        backup=found.get(BACKUP.key, ""),
        backup_command=found.get(BACKUP_COMMAND.key, ""),
        backup_database=found.get(BACKUP_DATABASE.key, ""),
        standby=found.get(STANDBY.key, ""),
        canary=found.get(CANARY.key, ""),
        max_errors=found.get(MAX_ERRORS.key, ""),
        route=found.get(ROUTE.key, ""),
        volume_sharing=found.get(VOLUME_SHARING.key, ""),
        place=found.get(PLACE.key, ""),
        allow_from=found.get(ALLOW_FROM.key, ""),
        route_login=found.get(ROUTE_LOGIN.key, ""),
        route_deny=found.get(ROUTE_DENY.key, ""),
        route_rate_limit=found.get(ROUTE_RATE_LIMIT.key, ""),
    )
    of_files = _env_file(found["env_file"], complete.environment) if "env_file" in found else {}
    return complete, _with_values(item, of_files)


def _warn_of_short_keys(item: StackItem, deploy: ComposeDeploy, found: Mapping[str, Any]) -> None:
    """Warn of keys of plain Compose files for which `deploy` has another value."""
    most, least = deploy.resources.limits, deploy.resources.reservations
    for key, other, value in (
        ("scale", "replicas", deploy.replicas),
        ("cpus", "resources.limits.cpus", most.cpus or None),
        ("mem_limit", "resources.limits.memory", most.memory or None),
        ("pids_limit", "resources.limits.pids", most.pids or None),
        ("mem_reservation", "resources.reservations.memory", least.memory or None),
        ("gpus", "resources.reservations", least.generic_resources or None),
    ):
        if key in found and value not in (None, found[key]):
            path = (*item.path, key)
            item.problems.warn(
                item.problems.place_of(path), path, f"this has no effect; deploy.{other} takes precedence"
            )


def _with_short_keys(deploy: ComposeDeploy, found: Mapping[str, Any]) -> ComposeDeploy:
    """Fill in what plain Compose files say outside of `deploy`, where `deploy` says nothing."""
    most, least = deploy.resources.limits, deploy.resources.reservations
    gpus = (generic("gpu", found["gpus"]),) if found.get("gpus") else ()
    return replace(
        deploy,
        replicas=found.get("scale") if deploy.replicas is None else deploy.replicas,
        resources=ComposeResources(
            replace(
                most,
                cpus=most.cpus or found.get("cpus", ""),
                memory=most.memory or found.get("mem_limit", Bytes(0)),
                pids=most.pids or found.get("pids_limit", 0),
            ),
            replace(
                least,
                memory=least.memory or found.get("mem_reservation", Bytes(0)),
                generic_resources=least.generic_resources or gpus,
            ),
        ),
    )

"""Applies options to the spec of a service."""

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from covey.errors import InvalidArgument, NotFound
from covey.model.backup_schedules import NONE
from covey.model.cluster_images import is_pinned_name
from covey.model.routing.client_rules import covering_entries
from covey.model.specs import DnsConfig, HealthCheck, LogConfig, NodeSpec, PortConfig, ServiceSpec
from covey.model.states import PublishMode, ServiceModeKind
from covey.model.templates.secret_variables import follow_secret_label
from covey.parse.labelled_options import (
    BACKUP,
    LABELLED_OPTIONS,
    ROUTE,
    ROUTE_DENY,
    ROUTE_RATE_LIMIT,
    follow_labels,
)

from .fields import CAPABILITIES, LISTS, MAPS, NO_ENTRIES, PORTS, SCALARS, ListField
from .option_conflicts import check_conflicts

S = TypeVar("S", bound=msgspec.Struct)

GivenOptions = Mapping[str, Any]

ADD, REMOVE = "_add", "_rm"

_NO_CHECK = ("NONE",)

_NAMED_MAX = 50  # of the entries that a service has, in each note about a missing one


def create_spec(given: GivenOptions, base: ServiceSpec | None = None) -> ServiceSpec:
    """Return the spec of a new service, which begins as `base`. List options have no suffix (`env`, `publish`)."""
    given = {
        f"{name}{ADD}" if name in LISTS or name in MAPS or name == "publish" else name: given[name]
        for name in given
    }
    return update_spec(base or ServiceSpec(), given)


def update_spec(spec: ServiceSpec, given: GivenOptions) -> ServiceSpec:
    """Return `spec` with the given options applied. `missing_removals` has the `--...-rm` that have no effect.

    Raises InvalidArgument for options that contradict each other or the spec.
    """
    check_conflicts(spec, given)
    job = given.get("mode", spec.mode.kind) is ServiceModeKind.REPLICATED_JOB
    result = spec
    container = spec.task.container
    follows_load = "image" in given and container.image_from_cluster and is_pinned_name(container.image)
    if follows_load or given.get("image", container.image) != container.image:
        result = _put(result, "task.container.image_digest", "")  # these belonged to the old image
        result = _put(result, "task.placement.platforms", ())  # as did these
    for option, path in SCALARS.items():
        if option in given:
            result = _put(result, _of_job(path) if job else path, given[option])
    for option, path in MAPS.items():
        result = _put(result, path, _merged(option, _get(result, path), given))
    for option, listed in LISTS.items():
        if given.get(option + ADD) or given.get(option + REMOVE):
            entries = _entries(option, listed, _get(result, listed.path) or (), given)
            result = _put(result, listed.path, entries)
    result = _put(result, PORTS, _ports(spec.endpoint.ports, given))
    result = _with_health(_with_capabilities(result, given), given)
    result = follow_secret_label(_with_labelled_options(result, spec.labels, given), spec.labels)
    return _with_log(_with_security(result, given), given)


def update_node_spec(spec: NodeSpec, given: GivenOptions) -> NodeSpec:
    """Return a node's spec with the given options applied."""
    fields = {"role": "role", "availability": "availability", "drain_deadline": "drain_deadline_ns"}
    fields["dns_address"] = "dns_address"
    new = {field: given[option] for option, field in fields.items() if option in given}
    if "routes" in given:
        new["routes_denied"] = given["routes"] == "deny"
    return replace(spec, labels=changed_labels(spec.labels, given, "the node"), **new)


def changed_labels(labels: dict[str, str], given: GivenOptions, whose: str) -> dict[str, str]:
    """Return labels after `--label-add` and `--label-rm`. Raises NotFound for one that is not there."""
    missing = next((key for key in given.get("label_rm", ()) if key not in labels), None)
    if missing is not None:
        raise NotFound(_not_there("label", missing, labels, whose))
    return _merged("label", labels, given)


def _of_job(path: str) -> str:
    """Return the field for an option of a job: `--replicas` means the tasks that must complete, as in Docker."""
    return "mode.total_completions" if path == "mode.replicas" else path


def _with_health(spec: ServiceSpec, given: GivenOptions) -> ServiceSpec:
    """Decide whether there is a health check: `--no-healthcheck` disables it, and any other option for it enables it."""
    health = spec.task.container.health or HealthCheck()
    off = health.test == _NO_CHECK
    if given.get("no_healthcheck"):
        health = HealthCheck(test=_NO_CHECK)
    elif off and any(name == "no_healthcheck" or name.startswith("health_") for name in given):
        health = replace(health, test=())  # use the health check of the image
    return _put(spec, "task.container.health", None if health == HealthCheck() else health)


def _with_labelled_options(
    spec: ServiceSpec, labels_before: Mapping[str, str], given: GivenOptions
) -> ServiceSpec:
    """Set options by their flags or by their labels. A flag removes the label, which would say something else."""
    flags = {each: given[name] for each in LABELLED_OPTIONS if (name := each.name.replace("-", "_")) in given}
    removed = {option.label for option in flags}
    for option in (ROUTE, ROUTE_DENY, ROUTE_RATE_LIMIT):
        name = option.name.replace("-", "_")
        if given.get(name + ADD) or given.get(
            name + REMOVE
        ):  # these have changed the list that the label gave
            removed.add(option.label)
            labels_before = {key: value for key, value in labels_before.items() if key != option.label}
    labels = {key: value for key, value in spec.labels.items() if key not in removed}
    spec = follow_labels(replace(spec, labels=labels), labels_before)
    for option, text in flags.items():
        spec = option.put(spec, option.parse(text))
    return replace(spec, no_backup=True) if flags.get(BACKUP, "").strip().lower() == NONE else spec


def _with_security(spec: ServiceSpec, given: GivenOptions) -> ServiceSpec:
    for fields in given.get("security_opt", ()):
        spec = _put(spec, "task.container", replace(spec.task.container, **fields))
    return spec


def _with_log(spec: ServiceSpec, given: GivenOptions) -> ServiceSpec:
    """Set how logs are stored. A driver comes without the options of the one before, as in Docker."""
    log = spec.task.container.log or LogConfig()
    if "log_driver" in given:
        log = LogConfig(given["log_driver"])
    log = replace(log, options={**log.options, **dict(given.get("log_opt", ()))})
    return _put(spec, "task.container.log", None if log == LogConfig() else log)


def _merged(option: str, present: dict[str, str], given: GivenOptions) -> dict[str, str]:
    removed = given.get(option + REMOVE, ())
    kept = {key: value for key, value in present.items() if key not in removed}
    return kept | dict(given.get(option + ADD, ()))


def _entries(option: str, listed: ListField, present: Iterable[Any], given: GivenOptions) -> tuple[Any, ...]:
    removed = set(map(listed.key_of_removal, given.get(option + REMOVE, ())))
    added = given.get(option + ADD, ())
    if listed.may_be_emptied and NO_ENTRIES in added:
        present, added = (), [each for each in added if each != NO_ENTRIES]
    kept = {listed.key(entry): entry for entry in present if removed.isdisjoint(listed.removed_by(entry))}
    return tuple((kept | {listed.key(entry): entry for entry in added}).values())


def _ports(present: Iterable[PortConfig], given: GivenOptions) -> tuple[PortConfig, ...]:
    """Remove and add published ports. A new one only replaces one that differs in nothing but its settings."""
    removed, added = _by_ends(given.get("publish_rm", ())), dict.fromkeys(given.get("publish_add", ()))
    kept = [port for port in present if not _removals_of(port, removed)]
    changed = {(port.target_port, port.protocol, port.published_port): port for port in added}
    kept = [
        port
        for port in kept
        if port in added
        or (new := changed.get((port.target_port, port.protocol, port.published_port))) is None
        or not port.meets(new)
    ]
    known = set(kept)
    return (*kept, *(port for port in added if port not in known))


def _by_ends(removals: Iterable[PortConfig]) -> dict[tuple[int, int], list[PortConfig]]:
    """Group removals by their two numbers. Ranges are too long to compare all pairs."""
    found = dict[tuple[int, int], list[PortConfig]]()
    for each in removals:
        found.setdefault((each.published_port, each.target_port), []).append(each)
    return found


def _removals_of(port: PortConfig, removals: dict[tuple[int, int], list[PortConfig]]) -> list[PortConfig]:
    similar = (each for at in (port.published_port, 0) for each in removals.get((at, port.target_port), ()))
    return [each for each in similar if _leads_through(port, each)]


def _leads_through(port: PortConfig, removal: PortConfig) -> bool:
    """Return whether `--publish-rm` means this port. What it does not say can be anything."""
    return (
        (port.target_port, port.protocol) == (removal.target_port, removal.protocol)
        and removal.published_port in (0, port.published_port)
        and removal.published_address in ("", port.published_address)
        and (removal.publish_mode is PublishMode.INGRESS or port.publish_mode is PublishMode.HOST)
    )


def missing_removals(spec: ServiceSpec, given: GivenOptions) -> Iterator[str]:
    """Yield a note for each `--...-rm` of an entry that does not exist. Docker ignores those."""
    for option, path in MAPS.items():
        present = _get(spec, path)
        for key in given.get(option + REMOVE, ()):
            if key not in present:
                yield _not_there(option, key, present)
    for option, listed in LISTS.items():
        entries = _get(spec, listed.path) or ()
        present = {key for entry in entries for key in listed.removed_by(entry)}
        for name in given.get(option + REMOVE, ()):
            if (key := listed.key_of_removal(name)) not in present:
                covering = covering_entries(key, entries) if option == "route_deny" else ()
                yield (
                    f"--route-deny-rm {key}: it is still denied by {', '.join(covering)}; remove that instead"
                    if covering
                    else _not_there(option, str(key), map(str, map(listed.key, entries)))
                )
    removals = _by_ends(given.get("publish_rm", ()))
    used = {gone for port in spec.endpoint.ports for gone in _removals_of(port, removals)}
    for gone in given.get("publish_rm", ()):
        if gone not in used:
            yield _not_there("publish", _port_text(gone), map(_port_text, spec.endpoint.ports))


def _port_text(port: PortConfig) -> str:
    published = f"{port.published_port}:" if port.published_port else ""
    return f"{published}{port.target_port}/{port.protocol.name.lower()}"


def _with_capabilities(spec: ServiceSpec, given: GivenOptions) -> ServiceSpec:
    for mine, option in zip(CAPABILITIES, ("cap_add", "cap_drop"), strict=True):
        names = [name.upper().removeprefix("CAP_") for name in given.get(option, ())]
        if not names:
            continue
        (other,) = set(CAPABILITIES) - {mine}
        spec = _put(spec, other, tuple(name for name in _get(spec, other) if name not in names))
        spec = _put(spec, mine, tuple(dict.fromkeys((*_get(spec, mine), *names))))
    return spec


def _not_there(option: str, name: str, present: Iterable[str], whose: str = "the service") -> str:
    noun = option.replace("_", "-")
    first = list(islice(present, _NAMED_MAX + 1))
    known = ", ".join(first[:_NAMED_MAX]) + (" and more" if len(first) > _NAMED_MAX else "")
    has = f"{whose} has {known}" if known else f"{whose} has none"
    return f"--{noun}-rm {name}: not found; {has}"


def _get(value: Any, path: str) -> Any:
    for name in path.split("."):
        value = getattr(value, name) if value is not None else None
    return value


_OPTIONAL: dict[str, type[msgspec.Struct]] = {"dns": DnsConfig, "health": HealthCheck}
"""The structs on a path that may be absent."""


def _put(value: S, path: str, new: Any) -> S:
    name, dot, rest = path.partition(".")
    if not dot:
        return replace(value, **{name: new})
    inner = getattr(value, name)
    if inner is None:
        inner = _OPTIONAL[name]()
    return replace(value, **{name: _put(inner, rest, new)})


def parse_scale_argument(text: str) -> tuple[str, int]:
    """Parse an argument of `service scale`: `SERVICE=REPLICAS`."""
    name, equals, count = text.rpartition("=")
    if not equals or not name or not count.isdecimal() or len(count) > 18:
        raise InvalidArgument(f"{text!r} is not SERVICE=REPLICAS, such as web=5")
    return name, int(count)

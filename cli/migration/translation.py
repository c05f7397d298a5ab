"""Turns an export into Covey's specs, and names what Covey does not have. Pure.

A network keeps its subnet, unless that is one of the first 256 of the swarm's pool, which Swarm presumably chose.
Docker encrypts a network that has `encrypted=false`, despite the value, so the imported one is encrypted too.
"""

from collections.abc import Iterator, Mapping
from ipaddress import ip_network
from typing import Any

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from covey.docker_json.parse import decode
from covey.docker_json.parse.files import DockerFileSpec, file_spec
from covey.docker_json.parse.networks import DockerNetworkCreate, network_spec
from covey.docker_json.parse.services import new_service
from covey.docker_json.services import DockerServiceSpec
from covey.errors import InvalidArgument, NotFound
from covey.model.images import reference
from covey.model.logs.log_limits import LIMIT_OPTIONS
from covey.model.names import listed
from covey.model.networks import network_options, predefined
from covey.model.placement import constraint
from covey.model.specs import IpamConfig, LogConfig, Mount, NetworkSpec, ServiceSpec
from covey.model.stacks import NewFile, stack_of
from covey.model.states import FileKind, MountKind, ServiceModeKind
from covey.model.volumes import mounted_type
from covey.validation.networks import check_network
from covey.validation.validate import check_service

from .exported import Json, SwarmExport, SwarmFile, SwarmService

NETWORK, SECRET, CONFIG, SERVICE, VOLUME, IMAGE = "network", "secret", "config", "service", "volume", "image"

_DOCKER_SOCKETS = {"/var/run/docker.sock", "/run/docker.sock"}  # Covey's nodes provide these paths
# Swarm does not say which subnets it has assigned, but it counts up from the beginning of its pool. So this many
# subnets at the beginning of a pool are taken as assigned by Swarm, and not as chosen by the user.
_ASSIGNED_SUBNETS = 256


class Named(Struct, frozen=True):
    """An object by its kind and name, which are the same in the swarm and in the cluster."""

    kind: str
    name: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


class Translation:
    """The specs of a whole export, or of one stack with all that it uses.

    `renamed` has the names of the cluster's nodes by those of the swarm's (`--to`). `sources` are the selected services
    as the export has them. `services`, `networks` and `files` are the translated specs, and `refused` says why an
    object could not be translated.
    """

    def __init__(
        self, export: SwarmExport, stack: str = "", renamed: Mapping[str, str] | None = None
    ) -> None:
        self._export = export
        self._renamed = renamed or {}
        self.sources = {each.name: each for each in export.services if stack in ("", each.stack)}
        if stack and not self.sources:
            stacks = sorted({each.stack for each in export.services} - {""})
            raise NotFound(f"the export has no stack {stack}; it has {listed(stacks, 20) or 'none'}")
        self.services = dict[str, ServiceSpec]()
        self.networks = dict[Named, NetworkSpec]()
        self.files = dict[Named, NewFile]()
        self.refused = dict[Named, str]()
        self.created = dict[Named, str]()  # when the swarm has made networks, secrets and configs
        self.notes = list[str]()
        self.assigned = list[str]()  # the subnets that seem assigned by the swarm, and are not kept
        for name, service in self.sources.items():
            try:
                self.services[name] = self._service(service)
            except InvalidArgument as error:
                self.refused[Named(SERVICE, name)] = str(error)
        used = {each for spec in self.services.values() for each in needs(spec)}
        parts: list[tuple[Named, Json, SwarmFile | None]] = [
            *((Named(NETWORK, each["Name"]), each, None) for each in export.networks),
            *((Named(each.kind.name.lower(), each.spec["Name"]), each.spec, each) for each in export.files),
        ]
        for named, spec, file in parts:
            if named in used or stack in ("", stack_of(spec.get("Labels") or {})):
                self.created[named] = spec.get("Created", "") if file is None else file.created
                try:
                    if file is None:
                        self.networks[named] = self._network(spec)
                    else:
                        self.files[named] = _file(file)
                except InvalidArgument as error:
                    self.refused[named] = f"{error}; create it with `covey {named.kind} create`"

    def _service(self, service: SwarmService) -> ServiceSpec:
        given = decode(msgspec.json.encode(service.spec), DockerServiceSpec)
        spec = new_service(given, self._export.network_names)
        container, placement = spec.task.container, spec.task.placement
        container = replace(
            container,
            image=reference.parse(container.image).familiar,
            image_digest=container.image_digest or service.image_digest,
            log=self._log(service.name, container.log),
            secrets=tuple(replace(each, file=each.name) for each in container.secrets),
            configs=tuple(replace(each, file=each.name) for each in container.configs),
        )
        placement = replace(
            placement,
            constraints=tuple(self._constraint(service.name, each) for each in placement.constraints),
            # Docker's client also lists attestations, and each variant of an architecture.
            platforms=tuple(
                dict.fromkeys(
                    each for each in placement.platforms if each.os == "linux" and each.architecture
                )
            ),
        )
        spec = replace(spec, task=replace(spec.task, container=container, placement=placement))
        check_service(spec)
        self.notes += (
            f"the setting {path} of service {spec.name}: Covey does not support it"
            for path in _unknown_fields(service.spec, given)
        )
        return spec

    def _log(self, service: str, log: LogConfig | None) -> LogConfig | None:
        """Drop the options of Docker's log files that have no effect in Covey, as the reader of stack files does."""
        if log is None or log.driver not in ("", "json-file", "local"):
            return log
        if dropped := sorted(log.options.keys() - set(LIMIT_OPTIONS)):
            self.notes.append(
                f"the log options {', '.join(dropped)} of service {service}: they would have no effect"
            )
        kept = replace(log, options={key: value for key, value in log.options.items() if key not in dropped})
        return None if kept == LogConfig() else kept

    def _constraint(self, service: str, text: str) -> str:
        """Translate a constraint that names a node of the swarm by its id, or by a host name that `--to` changes.

        Nodes have new ids in the cluster, so the result always uses the host name.
        """
        given = constraint.parse(text)
        names = {
            "node.id": {
                each.id.lower(): self._renamed.get(each.name, each.name) for each in self._export.nodes
            },
            "node.hostname": {old.lower(): new for old, new in self._renamed.items() if old != new},
        }
        if (name := names.get(given.key, {}).get(given.value.lower())) is None:
            return text
        translated = str(replace(given, key="node.hostname", value=name))
        self.notes.append(
            f"the constraint {text} of service {service}: it becomes {translated}; change your files"
        )
        return translated

    def _network(self, network: Json) -> NetworkSpec:
        given = decode(msgspec.json.encode(network), DockerNetworkCreate)
        if given.ConfigFrom.Network:
            raise InvalidArgument(f"each node has its own settings for it, in {given.ConfigFrom.Network}")
        if (value := (given.Options or {}).get("encrypted", "")) not in ("", "true"):
            given = replace(given, Options={**(given.Options or {}), "encrypted": ""})
            self.notes.append(
                f"encrypted={value} of network {given.Name}: Docker encrypts whatever the value is, so the network is "
                "encrypted; in your files, write no value, as Covey takes false as off"
            )
        spec = network_spec(given)
        self.assigned += (
            f"{each.subnet} of {spec.name}"
            for each in spec.ipam
            if each.subnet and self._chosen(each) is None
        )
        spec = replace(
            spec,
            options={key: value for key, value in spec.options.items() if key not in network_options.VNI},
            ipam=tuple(each for each in map(self._chosen, spec.ipam) if each is not None),
        )
        check_network(spec)
        return spec

    def _chosen(self, config: IpamConfig) -> IpamConfig | None:
        """Return the settings of a subnet that the user has chosen; None if the swarm seems to have assigned them all."""
        if not config.subnet:
            return None
        subnet = ip_network(config.subnet, strict=False)
        if config.gateway == str(subnet.network_address + 1):
            config = replace(config, gateway="")
        first = int(subnet.network_address)
        is_assigned = (
            config == IpamConfig(config.subnet)
            and subnet.prefixlen == self._export.subnet_size
            and any(
                subnet.network_address in pool
                and first - int(pool.network_address) < _ASSIGNED_SUBNETS * subnet.num_addresses
                for pool in (ip_network(each, strict=False) for each in self._export.address_pools)
            )
        )
        return None if is_assigned else config

    def all_notes(self) -> Iterator[str]:
        """Name all that will not move as it is."""
        yield from (f"{named}: {why}" for named, why in self.refused.items())
        yield from self.notes
        if self.assigned:
            yield (
                f"the subnets {', '.join(self.assigned)}: they look as if the swarm has assigned them, so Covey assigns "
                "new ones; if your files choose one, create that network first, and import with --use-existing"
            )
        for name, spec in self.services.items():
            if paths := host_paths(self._export, spec):
                yield f"the bind mounts of service {name} ({', '.join(paths)}): its nodes need these paths"
            if any(each.source in _DOCKER_SOCKETS for each in spec.task.container.mounts):
                yield f"Docker's socket in service {name}: to give it Covey's, set docker-socket in coveyd.toml"
            if spec.mode.kind is ServiceModeKind.REPLICATED and not spec.mode.replicas:
                yield f"the replicas of service {name}: it has 0 now, so it stays stopped in Covey"
        images = (
            self.services[name].task.container.image
            for name in self.services
            if not self.sources[name].image_id
        )
        if registries := sorted({reference.parse(each).registry for each in images}):
            yield f"logins for {', '.join(registries)}: Docker does not show them; for private images, use `covey login`"


def needs(spec: ServiceSpec) -> list[Named]:
    """List the networks, secrets and configs that must exist before a service can be created."""
    container = spec.task.container
    return [
        *(Named(NETWORK, each.target) for each in spec.task.networks if each.target not in predefined.NAMES),
        *(Named(SECRET, each.name) for each in container.secrets),
        *([Named(SECRET, spec.endpoint.route_login)] if spec.endpoint.route_login else []),
        *(Named(CONFIG, each.name) for each in container.configs),
    ]


def host_paths(export: SwarmExport, spec: ServiceSpec) -> list[str]:
    """List the host paths that a service mounts: by bind mounts, and by volumes whose options bind a folder."""

    def paths(mount: Mount) -> Iterator[str]:
        if mount.kind is MountKind.BIND:
            yield mount.source
        elif mount.kind is MountKind.VOLUME:
            copies = export.copies(mount.source)
            counting = (
                each
                for node, each in copies.items()
                if node in (export.current_nodes(mount.source) or copies)
            )
            for options in (mount.volume_options, *(each.options for each in counting)):
                if mounted_type(options) == "none":
                    yield options.get("device", "")

    return sorted({path for mount in spec.task.container.mounts for path in paths(mount)} - _DOCKER_SOCKETS)


def _file(file: SwarmFile) -> NewFile:
    given = decode(msgspec.json.encode(file.spec), DockerFileSpec)
    spec = file_spec(file.kind, given)
    if file.kind is FileKind.SECRET and not given.Data:
        raise InvalidArgument(
            "it is a template, which Docker shows only filled in"
            if spec.templated
            else "the export was made without --with-secrets"
        )
    return NewFile(spec, given.Data)


def _unknown_fields(given: Any, read: Any, path: str = "") -> Iterator[str]:
    """Yield the fields with a value that Docker's JSON has, and its decoded form lacks."""
    if isinstance(given, list) and isinstance(read, tuple):
        for pair in zip(given, read, strict=True):
            yield from _unknown_fields(*pair, path)
    elif isinstance(given, dict) and isinstance(read, Struct):
        known = {each.encode_name.lower(): each.name for each in msgspec.structs.fields(read)}
        for key, value in given.items():
            if key.lower() in known:
                yield from _unknown_fields(value, getattr(read, known[key.lower()]), f"{path}{key}.")
            elif value:
                yield path + key

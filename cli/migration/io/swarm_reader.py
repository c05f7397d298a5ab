"""Reads a running swarm: its state from a manager, and from each node the volumes, images and containers."""

import base64
import socket
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from covey.client.remote_address import RemoteAddress
from covey.errors import CoveyError, FailedPrecondition, InvalidArgument
from covey.model.networks import network_options, predefined
from covey.model.states import FileKind

from ..exported import Json, SwarmExport, SwarmFile, SwarmNode, SwarmService
from ..inventory import DockerHost, Inventory, host_notes, node_names, volume_notes
from ..shell_commands import SwarmManager
from ..swarm_placement import bound_data
from ..translation import Translation
from .docker_api import DockerApi
from .export_file import ExportReader
from .secret_reader import is_reader, read_secrets, remove_ended_readers


@dataclass(frozen=True, slots=True)
class ExportOptions:
    """The flags of `covey migrate export`.

    * `address` (`--from`): a manager of the swarm.
    * `addresses` (`--node`): the address of a node's dockerd, by the node's name.
    * `skipped` (`--skip-node`): the nodes that are not asked for their volumes and images.
    * `secrets_image`: the image of the service that reads secrets. If it is empty, no secrets are read.
    * `saved` (`--save-image`): the services whose images go into the export even if a registry has them.
    """

    address: str
    addresses: Mapping[str, str] = field(default_factory=dict)
    skipped: Collection[str] = ()
    secrets_image: str = ""
    saved: Collection[str] = ()


class SwarmReading(NamedTuple):
    """The result of `read_swarm`: the export, and `notes` on all that will not move.

    `unread` names the nodes that were not asked this time. Of those, the export has at most what an earlier one knew.
    """

    export: SwarmExport
    notes: list[str]
    unread: list[str]
    manager: SwarmManager


def read_swarm(options: ExportOptions, earlier: SwarmExport | None) -> SwarmReading:
    """Read a swarm. What it no longer shows is taken from an `earlier` export, if that is of the same swarm."""
    with DockerApi(options.address) as docker:
        own = docker.ask("/info").get("Swarm") or {}
        if not own.get("ControlAvailable"):
            raise FailedPrecondition(
                f"Docker at {options.address} is not a manager of a swarm; name one with --from"
            )
        listed, notes = docker.ask("/nodes"), list[str]()
        earlier = earlier if earlier is not None and earlier.swarm_id == own["Cluster"]["ID"] else None
        nodes, hosts = _read_nodes(listed, own["NodeID"], options, earlier, notes)
        services = docker.ask("/services")
        inventory = Inventory(nodes, hosts, docker.ask("/tasks"), earlier)
        exported = _services(docker, inventory, services, options.saved, is_alone=len(nodes) == 1)
        networks = [each for each in docker.ask("/networks") if each["Scope"] == "swarm"]
        names = _network_names(docker, networks, services)
        remove_ended_readers(docker, services)
        can_read = any(
            each["ID"] == own["NodeID"] and each["Spec"]["Availability"] == "active" for each in listed
        )
        export = SwarmExport(
            own["Cluster"]["ID"],
            options.address,
            socket.gethostname(),
            nodes=tuple(nodes),
            services=exported,
            networks=tuple(
                each for each in networks if not (each["Ingress"] or each["Name"] in predefined.NAMES)
            ),
            network_names=names,
            files=tuple(_files(docker, own["NodeID"], options.secrets_image, is_active=can_read)),
            volumes=inventory.volumes(),
            images=tuple(inventory.images.values()),
            address_pools=tuple(own["Cluster"].get("DefaultAddrPool") or ("10.0.0.0/8",)),
            subnet_size=own["Cluster"].get("SubnetSize") or 24,
        )
        manager = SwarmManager(options.address, docker.uses_sudo)
    notes = [
        *Translation(export).all_notes(),
        *volume_notes(export),
        *inventory.notes,
        *notes,
        *_ingress_notes(networks),
    ]
    return SwarmReading(export, notes, [each.name for each in nodes if each.name not in hosts], manager)


def _services(
    docker: DockerApi,
    inventory: Inventory,
    services: Sequence[Json],
    saved: Collection[str],
    *,
    is_alone: bool,
) -> tuple[SwarmService, ...]:
    """Describe all services, sorted by name. `is_alone`: the swarm has only one node."""
    found = dict[str, SwarmService]()
    for each in sorted(
        (each for each in services if not is_reader(each)), key=lambda each: each["Spec"]["Name"]
    ):
        service = inventory.from_manager(each)
        # A service with local data, or on the only host, may be stopped before there is a cluster to check its image.
        # So its image is saved if the registry has deleted it. Other services' images are not checked, as registries
        # count each check as a pull.
        is_stopped_early = service.nodes and (is_alone or service.volumes or any(bound_data(service)))
        found[service.name] = inventory.service(
            each,
            save=service.name in saved or (bool(is_stopped_early) and _is_deleted(docker, service.image)),
        )
    for name in saved:
        if name not in found:
            raise InvalidArgument(
                f"--save-image {name}: the swarm has no such service; `docker service ls` lists them"
            )
        if not found[name].image_id:
            raise FailedPrecondition(
                f"--save-image {name}: no node that is up has that image; start Docker on one that has"
            )
    return tuple(found.values())


def _is_deleted(docker: DockerApi, image: str) -> bool:
    """Tell whether a registry says that it no longer has a pinned image. For a private image, the answer is no."""
    try:
        if "@" in image:
            docker.ask(f"/distribution/{image}/json")
    except CoveyError as error:
        return "manifest unknown" in str(error)
    return False


def _ingress_notes(networks: Sequence[Json]) -> Iterator[str]:
    for network in (each for each in networks if each["Ingress"]):
        if given := sorted((network.get("Options") or {}).keys() - network_options.VNI):
            yield f"the options of the ingress network ({', '.join(given)}): Covey has its own such network"


def saved_images(
    export: SwarmExport,
    earlier: SwarmExport | None,
    open_earlier: Callable[[], AbstractContextManager[ExportReader]],
) -> Iterator[Iterator[bytes]]:
    """Yield the archive of each image. They are saved by id, as a name may stand for another image by now.

    Those that the `earlier` export has come from there: their node may be down.
    """
    addresses = {each.name: each.address for each in export.nodes}
    known = [each.id for each in earlier.images] if earlier else []
    for image in export.images:
        if image.id in known:
            with open_earlier() as reader:
                for _ in range(known.index(image.id)):
                    reader.skip_part()
                yield reader.part()
        else:
            with DockerApi(addresses[image.node]) as docker:
                yield docker.stream(f"/images/{image.id}/get")


def _read_nodes(
    listed: Sequence[Json], own_id: str, options: ExportOptions, earlier: SwarmExport | None, notes: list[str]
) -> tuple[list[SwarmNode], dict[str, DockerHost]]:
    """Describe the `listed` nodes, and ask the dockerd of each that is up. Appends to `notes` what will not move."""
    names = node_names(listed)
    if unknown := sorted({*options.addresses, *options.skipped} - set(names.values())):
        raise InvalidArgument(
            f"the swarm has no node {unknown[0]}; it has {', '.join(sorted(names.values()))}"
        )
    read_before = {
        (each.id, each.name): each for each in (earlier.nodes if earlier else ()) if each.data_root
    }
    nodes, hosts = list[SwarmNode](), dict[str, DockerHost]()
    for each in sorted(listed, key=lambda each: names[each["ID"]]):
        name = names[each["ID"]]
        address, before = options.addresses.get(name, ""), read_before.get((each["ID"], name))
        # A node that the swarm shows as down is still asked if `--node` names it and no earlier export has read it.
        is_up = each["Status"]["State"] == "ready" or (address and before is None)
        data_root = read_at = ""
        if name in options.skipped or not (is_up or before):
            notes.append(f"the volumes and images of node {name}: it is skipped, or down")
        elif before is not None and not is_up:
            address, data_root, read_at = address or before.address, before.data_root, before.read_at
        else:
            address = address or (
                options.address if each["ID"] == own_id else _ssh_address(options.address, each)
            )
            host = hosts[name] = _read_host(name, each["ID"], address)
            data_root = host.info.get("DockerRootDir", "")
            read_at = before.read_at if before else host.info.get("SystemTime", "")
            notes += host_notes(name, host)
        labels, is_manager = each["Spec"].get("Labels") or {}, each["Spec"].get("Role") == "manager"
        nodes.append(SwarmNode(each["ID"], name, address, data_root, labels, read_at, is_manager))
    return nodes, hosts


def _ssh_address(manager: str, node: Json) -> str:
    """Return the address of a node for ssh, with the login and port of the manager's."""
    like = RemoteAddress.parse(manager) if manager.startswith("ssh://") else RemoteAddress("ssh", "")
    advertised = (node.get("ManagerStatus") or {}).get("Addr", "").rpartition(":")[0].strip("[]")
    return str(replace(like, name=advertised or node["Status"]["Addr"]))


def _read_host(name: str, id: str, address: str) -> DockerHost:
    try:
        with DockerApi(address) as docker:
            info = docker.ask("/info")
            if (info.get("Swarm") or {}).get("NodeID") != id:
                raise FailedPrecondition(f"Docker at {address} is another node")
            volumes = docker.ask("/volumes").get("Volumes") or ()
            return DockerHost(info, docker.ask("/containers/json"), docker.ask("/images/json?all=1"), volumes)
    except CoveyError as error:
        raise FailedPrecondition(
            f"node {name}: {error}; give its address with --node {name}=ssh://USER@HOST, or "
            f"skip its volumes and images with --skip-node {name}"
        ) from error


def _network_names(docker: DockerApi, networks: Sequence[Json], services: Sequence[Json]) -> dict[str, str]:
    """Return names by id. In a swarm, `host` and `bridge` have ids that no list shows."""
    names = {each["Id"]: each["Name"] for each in networks}
    for spec in (each["Spec"] for each in services):
        for attachment in spec["TaskTemplate"].get("Networks") or spec.get("Networks") or ():
            if (id := attachment["Target"]) not in names:
                names[id] = docker.ask(f"/networks/{id}")["Name"]
    return names


def _files(docker: DockerApi, node_id: str, image: str, *, is_active: bool) -> Iterator[SwarmFile]:
    """Yield all configs and secrets. Secrets get their data only if there is an `image` to read them with.

    A secret of an external driver is not read. Neither is a template, which would be filled in for the reading service.
    `is_active`: the manager `node_id` takes tasks.
    """
    yield from (
        SwarmFile(FileKind.CONFIG, each["Spec"], each["CreatedAt"]) for each in docker.ask("/configs")
    )
    secrets = docker.ask("/secrets")
    plain = [
        each
        for each in secrets
        if image and not any((each["Spec"].get(key) or {}).get("Name") for key in ("Driver", "Templating"))
    ]
    if plain and not is_active:
        raise FailedPrecondition(
            f"the manager at {docker.address} is drained or paused, so it cannot run the service that reads secrets; "
            "name another one with --from, or use `docker node update --availability active`"
        )
    data = read_secrets(docker, node_id, plain, image) if plain else {}
    for each in secrets:
        encoded = base64.b64encode(data.get(each["ID"], b"")).decode()
        yield SwarmFile(FileKind.SECRET, {**each["Spec"], "Data": encoded}, each["CreatedAt"])

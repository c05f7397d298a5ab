"""Finds in Docker's answers which copies of volumes and which images the services have, and what will not move. Pure."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model.images import reference
from covey.model.names import listed
from covey.model.templates import template

from .exported import (
    Json,
    LastRun,
    MountedVolume,
    SwarmExport,
    SwarmImage,
    SwarmNode,
    SwarmService,
    SwarmVolume,
)
from .history import ENDED, before_stop, changed_settings, has_stop_constraint, history_of

_TASK_LABEL = "com.docker.swarm.task.id"
_SERVICE_LABEL = "com.docker.swarm.service.name"
_HAVE_RUN = ("running", "complete", "shutdown", "failed", "orphaned")
_LOOPBACK = ("localhost", "127.0.0.1", "[::1]")


class DockerHost(Struct, frozen=True):
    """What the dockerd of one node has answered. `containers` are those that run."""

    info: Json
    containers: Sequence[Json]
    images: Sequence[Json]
    volumes: Sequence[Json]

    @property
    def knows_registries(self) -> bool:
        """Whether an image's `RepoDigests` show that a registry has had it.

        In Docker's classic image store, only pulled or pushed images have them. In containerd's store, all do.
        """
        return "io.containerd.snapshotter" not in str(self.info.get("DriverStatus"))


def node_names(nodes: Sequence[Json]) -> dict[str, str]:
    """Return a unique name for each node, by id: its host name, or its id if several nodes have that host name.

    A host that has joined twice is two nodes. If only one of them is ready, that node keeps the host name.
    """
    names = {each["ID"]: each.get("Description", {}).get("Hostname") or each["ID"] for each in nodes}
    ready = {each["ID"] for each in nodes if each["Status"]["State"] == "ready"}
    all_named, ready_named = Counter(names.values()), Counter(names[id] for id in ready)
    return {
        id: name if all_named[name] == 1 or (id in ready and ready_named[name] == 1) else id
        for id, name in names.items()
    }


class Inventory:
    """Describes the services of one swarm. `hosts` are by the names of nodes.

    What the swarm no longer shows is taken from an `earlier` export. Calls of `service` collect the `images` to save,
    by Docker's id, and `notes` on what will not move.
    """

    def __init__(
        self,
        nodes: Sequence[SwarmNode],
        hosts: Mapping[str, DockerHost],
        tasks: Sequence[Json],
        earlier: SwarmExport | None = None,
    ) -> None:
        self._earlier = earlier or SwarmExport("", "", "")
        self._nodes = {each.id: each for each in nodes}
        self._hosts = hosts
        self._tasks = tasks
        self._containers = {
            (each.get("Labels") or {}).get(_TASK_LABEL, ""): each
            for host in hosts.values()
            for each in host.containers
        }
        self.images = dict[str, SwarmImage]()
        self.notes = list[str]()

    def from_manager(self, service: Json) -> SwarmService:
        """Describe a service from its spec and its tasks, which a manager shows. The image is not looked up."""
        spec, tasks = service["Spec"], self._last_tasks(service["ID"])
        found = SwarmService(
            spec,
            self._node_names(tasks),
            tuple(self._mounted_volumes(spec, tasks)),
            version=service.get("Version", {}).get("Index", 1),
            previous_replicas=SwarmService(service.get("PreviousSpec") or spec).replicas or 0,
        )
        has_ended = self._has_ended(found, service["ID"], tasks)
        # The remaining tasks of a stopped service do not show what they did before, so `last_run` stays unknown.
        if not tasks or ((found.replicas == 0 or has_stop_constraint(found)) and not has_ended):
            return found
        running = [each for each in tasks if each["Status"]["State"] == each["DesiredState"] == "running"]
        last_run = LastRun(
            max(found.version, *(each.get("Version", {}).get("Index", 1) for each in tasks)),
            has_ended,
            was_interrupted=has_ended
            and all(each["Status"]["State"] not in ("complete", "failed") for each in tasks),
            is_half_updated=not all(_matches_spec(each, spec) for each in running),
        )
        return replace(found, last_run=last_run)

    def _has_ended(self, service: SwarmService, id: str, last: Sequence[Json]) -> bool:
        """Tell whether the `last` tasks have ended and none is to follow, for another reason than the stop."""
        if not service.can_end:
            return False
        own = (each for each in self._tasks if each.get("ServiceID") == id)
        if any(
            each["DesiredState"] in ("ready", "running") and each["Status"]["State"] not in ENDED
            for each in own
        ):
            return False
        # The stop ends tasks, too. After it, only tasks that had completed by themselves count as ended.
        if service.replicas == 0 or has_stop_constraint(service):
            return bool(last) and all(
                each["Status"]["State"] == "complete" and each["DesiredState"] != "remove" for each in last
            )
        return bool(last)

    def service(self, service: Json, *, save: bool = False) -> SwarmService:
        """Describe a service fully: as it was before the stop, and with its image.

        The image is added to `images` if no registry has it, or if `save` is set.
        """
        tasks = self._last_tasks(service["ID"])
        earlier = next(
            (each for each in self._earlier.services if each.name == service["Spec"]["Name"]), None
        )
        found = before_stop(self.from_manager(service), None if earlier is None else history_of(earlier))
        for port in service.get("Endpoint", {}).get("Ports") or ():
            asked = (service["Spec"].get("EndpointSpec") or {}).get("Ports") or ()
            if port.get("PublishedPort") not in {each.get("PublishedPort") for each in asked}:
                self.notes.append(
                    f"port {port['PublishedPort']} of service {found.name}: the swarm chose "
                    "it, and Covey will choose a new one"
                )
        try:
            return self._with_image(found, tasks, earlier, save=save)
        except InvalidArgument:  # `Translation` reports the invalid spec
            return found

    def volumes(self) -> tuple[SwarmVolume, ...]:
        """List the volumes of all nodes. Those of a node that was not read this time come from the earlier export."""
        read_earlier = {each.name for each in self._nodes.values() if each.data_root} - self._hosts.keys()
        return tuple(each for each in self._earlier.volumes if each.node in read_earlier) + tuple(
            SwarmVolume(
                each["Name"],
                node,
                each.get("Mountpoint", ""),
                each["Driver"],
                each.get("Options") or {},
                each.get("Labels") or {},
            )
            for node, host in self._hosts.items()
            for each in host.volumes
        )

    def _node_names(self, tasks: Sequence[Json]) -> tuple[str, ...]:
        return tuple(sorted({self._nodes[each["NodeID"]].name for each in tasks}))

    def _last_tasks(self, service_id: str) -> list[Json]:
        """List for each slot the task that runs, or else the last one that has run; the newest comes last."""
        ran = [
            each
            for each in self._tasks
            if each.get("ServiceID") == service_id
            and each.get("NodeID") in self._nodes
            and each["Status"]["State"] in _HAVE_RUN
            and each["Status"].get("ContainerStatus", {}).get("ContainerID")
        ]
        ran.sort(
            key=lambda each: (each["Status"]["State"] == each["DesiredState"] == "running", each["CreatedAt"])
        )
        by_slot = {each.get("Slot") or each["NodeID"]: each for each in ran}
        return sorted(by_slot.values(), key=ran.index)

    def _mounted_volumes(self, spec: Json, tasks: Sequence[Json]) -> Iterator[MountedVolume]:
        """Yield the named volumes of a spec, then the anonymous ones, which only running containers show."""
        mounts = spec["TaskTemplate"].get("ContainerSpec", {}).get("Mounts") or ()
        named = [each for each in mounts if each.get("Type") == "volume" and each.get("Source")]
        for mount in named:
            yield from self._named_volumes(spec, mount, tasks)
        targets = {each["Target"].rstrip("/") for each in named}
        for task in tasks:
            for mount in self._containers.get(task["ID"], {}).get("Mounts") or ():
                if mount.get("Type") == "volume" and mount["Destination"] not in targets:
                    nodes = self._node_names([task])
                    yield MountedVolume(mount["Name"], mount["Destination"], nodes, anonymous=True)

    def _named_volumes(self, spec: Json, mount: Json, tasks: Sequence[Json]) -> Iterator[MountedVolume]:
        """Yield the volumes of a mount: several, if its source is a template."""
        source, nodes = mount["Source"], dict[str, list[Json]]()
        shared = template.Facts(service_name=spec["Name"], service_labels=spec.get("Labels") or {})
        try:
            for task in tasks:
                nodes.setdefault(template.expand("mount", source, self._facts(shared, task)), []).append(task)
            # Without tasks the slots are unknown. Try slot numbers, and keep the names for which a volume exists.
            if not tasks:
                known = {each.name for each in self.volumes()}
                slots = (replace(shared, task_slot=str(slot)) for slot in range(1, len(known) + 2))
                nodes = {
                    name: [] for each in slots if (name := template.expand("mount", source, each)) in known
                }
        except InvalidArgument:  # `Translation` reports the invalid spec
            return
        has_ids = any(field in source for field in (".Task.ID", ".Task.Name", ".Node.ID", ".Service.ID"))
        has_ids |= ".Task.Slot" in source and "Global" in spec.get("Mode", {})  # its slot is the node's id
        for name, users in (nodes or {source: []}).items():
            yield MountedVolume(
                name,
                mount["Target"],
                self._node_names(users),
                writes=not mount.get("ReadOnly"),
                anonymous=has_ids and "{{" in source,
                by_host="{{" in source and ".Node.Hostname" in source,
            )

    def _facts(self, shared: template.Facts, task: Json) -> template.Facts:
        node = self._nodes[task["NodeID"]]
        slot = str(task.get("Slot") or node.id)
        return replace(
            shared,
            service_id=task["ServiceID"],
            node_id=node.id,
            node_hostname=node.name,
            task_id=task["ID"],
            task_name=f"{shared.service_name}.{slot}.{task['ID']}",
            task_slot=slot,
        )

    def _with_image(
        self, service: SwarmService, tasks: Sequence[Json], earlier: SwarmService | None, *, save: bool
    ) -> SwarmService:
        """Return the service with its image: a registry's digest, or the id of an image that is added to `images`.

        An image that the spec pins by digest is left to its registry. It is saved all the same if `save` is set, if the
        earlier export has saved it, or if the registry is on a loopback address, and so runs in the swarm itself.
        """
        image = reference.parse(service.image)
        earlier = earlier if earlier is not None and _image_key(earlier) == _image_key(service) else None
        must_save = (
            f"{image.registry}:".startswith(tuple(f"{each}:" for each in _LOOPBACK))
            or save
            or bool(earlier and earlier.image_id)
        )
        if image.digest and not must_save:
            return service
        found = self._running_images([each for each in tasks if _matches_spec(each, service.spec)])
        if (
            not found
            and earlier is not None
            and (earlier.image_id or (earlier.image_digest and not must_save))
        ):
            # No task shows the image. The earlier export knows what ran; the tag may name another image by now.
            for saved in (each for each in self._earlier.images if each.id == earlier.image_id):
                self._add_image(saved)
            return replace(
                service,
                image_id=earlier.image_id,
                image_digest=earlier.image_digest,
                pulled_id=earlier.pulled_id,
            )
        if not (found := found or self._named_images(image)):
            self.notes.append(
                f"image {image.familiar} of service {service.name}: no node has it, so Covey will ask its registry"
            )
            return service
        node, chosen = found[-1]
        if others := sorted({name for name, each in found if each["Id"] != chosen["Id"]}):
            self.notes.append(
                f"image {image.familiar} of service {service.name} on {listed(others)}: it differs from that on {node}, "
                "which all tasks will get"
            )
        pulled = [reference.parse(each) for each in chosen.get("RepoDigests") or () if "<none>" not in each]
        digests = [each.digest for each in pulled if each.name == image.name]
        if digests and self._hosts[node].knows_registries and not must_save:
            return replace(service, image_digest=digests[0], pulled_id=chosen["Id"])
        self._add_image(SwarmImage(chosen["Id"], _tag_of(service), node))
        return replace(service, image_id=chosen["Id"])

    def _add_image(self, image: SwarmImage) -> None:
        names = {each.name: each.id for each in self.images.values()}
        self.images.setdefault(image.id, replace(image, name=_unique_name(image.name, image.id, names)))

    def _running_images(self, tasks: Sequence[Json]) -> list[tuple[str, Json]]:
        """List with their nodes the images that tasks run. That of the newest comes last."""
        return [
            (node, each)
            for task in tasks
            if (node := self._nodes[task["NodeID"]].name) in self._hosts
            for each in self._hosts[node].images
            if each["Id"] == self._containers.get(task["ID"], {}).get("ImageID")
        ]

    def _named_images(self, image: reference.Reference) -> list[tuple[str, Json]]:
        """List with their nodes the images with this name. The newest comes last."""
        wanted = replace(image, tag="").familiar if image.digest else image.familiar
        named = [
            (node, each)
            for node, host in self._hosts.items()
            for each in host.images
            if wanted in (*(each.get("RepoTags") or ()), *(each.get("RepoDigests") or ()))
        ]
        return sorted(named, key=lambda each: each[1].get("Created", 0))


def _matches_spec(task: Json, spec: Json) -> bool:
    """Tell whether a task has the container settings of its service's spec. After a failed update, some do not."""
    wanted = spec["TaskTemplate"].get("ContainerSpec", {})
    both = wanted, task.get("Spec", {}).get("ContainerSpec", wanted)
    return not changed_settings(*(SwarmService({"TaskTemplate": {"ContainerSpec": each}}) for each in both))


def _image_key(service: SwarmService) -> tuple[str, int]:
    """Return what must be unchanged for the image of an earlier export to be still valid.

    That includes `ForceUpdate`: people give a tag's new image to a service by `docker service update --force`.
    """
    return service.image, service.spec["TaskTemplate"].get("ForceUpdate", 0)


def _tag_of(service: SwarmService) -> str:
    image = reference.parse(service.image)
    return replace(image, tag=image.tag or "latest", digest="").familiar


def _unique_name(name: str, id: str, taken: Mapping[str, str]) -> str:
    """Return `name`, with the start of the image's id appended if another image has it. `taken` has ids by name."""
    return name if taken.get(name, id) == id else f"{name}-{id.partition(':')[2][:12]}"


def image_names(export: SwarmExport) -> dict[str, str]:
    """Return the name in the cluster of each saved image, by service.

    That is the name in the service's spec, with a suffix if another saved image has the same name.
    """
    taken, names = {each.name: each.id for each in export.images}, dict[str, str]()
    for service in (each for each in export.services if each.image_id):
        names[service.name] = _unique_name(_tag_of(service), service.image_id, taken)
        taken[names[service.name]] = service.image_id
    return names


def running_images(containers: Sequence[Json], service: str) -> list[str]:
    """List Docker's ids of the images that a service runs in these containers."""
    return [
        each["ImageID"] for each in containers if (each.get("Labels") or {}).get(_SERVICE_LABEL) == service
    ]


def host_notes(node: str, host: DockerHost) -> Iterator[str]:
    """Yield notes on what a host has outside the swarm's state, and so will not move."""
    plain = (each for each in host.containers if _TASK_LABEL not in (each.get("Labels") or {}))
    if names := sorted(each["Names"][0].lstrip("/") for each in plain):
        yield f"containers on {node} that do not belong to a service: {', '.join(names)}"
    if labels := host.info.get("Labels"):
        yield f"the engine labels of {node} ({', '.join(labels)}): set them in its coveyd.toml"
    if (driver := host.info.get("LoggingDriver", "local")) not in ("json-file", "local"):
        yield f"the default log driver of {node} ({driver}): set it in its coveyd.toml"


def volume_notes(export: SwarmExport) -> Iterator[str]:
    """Name the volumes that an import does not copy."""
    for service in export.services:
        for target in sorted({each.target for each in service.volumes if each.anonymous}):
            yield (
                f"the volume at {target} of service {service.name}: it is anonymous, or has an id in its name; a stop "
                "or a drain deletes an anonymous one"
            )
    for name in sorted({each.name for each in export.volumes}):
        copies, current, users = export.copies(name), export.current_nodes(name), export.users(name)
        driver = next((each.driver for each in copies.values() if each.driver != "local"), "")
        if not users:
            yield f"volume {name} on {', '.join(copies)}: no service uses it"
        elif driver:
            yield f"volume {name}: Covey has no driver {driver}"
        elif (
            any(each.options for node, each in copies.items() if node in (current or copies))
            or users[0][1].anonymous
        ):
            # A volume with options is created anew and not copied; an anonymous one has its note above.
            continue
        elif not current:
            yield f"volume {name} on {', '.join(copies)}: no task shows which copy is current; import it with --volume"
        elif others := [node for node in copies if node not in current]:
            yield f"volume {name} on {', '.join(others)}: its tasks have the copy on {', '.join(current)}"

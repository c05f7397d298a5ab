"""Finds in Docker's answers which copies of volumes and which images the services have, and what will not move. Pure."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import InvalidArgument
from covey.model import reference, template
from covey.model.names import listed

from .exported import Json, MountedVolume, SwarmExport, SwarmImage, SwarmNode, SwarmService, SwarmVolume

_TASK_LABEL = "com.docker.swarm.task.id"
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
        """Whether only images that were pulled or pushed have digests. In containerd's store, all have."""
        return "io.containerd.snapshotter" not in str(self.info.get("DriverStatus"))


def node_names(nodes: Sequence[Json]) -> dict[str, str]:
    """Return the names of nodes by id. A host that has joined twice keeps its name in the node that is ready."""
    names = {each["ID"]: each.get("Description", {}).get("Hostname") or each["ID"] for each in nodes}
    ready = {each["ID"] for each in nodes if each["Status"]["State"] == "ready"}
    all_named, ready_named = Counter(names.values()), Counter(names[id] for id in ready)
    return {
        id: name if all_named[name] == 1 or (id in ready and ready_named[name] == 1) else id
        for id, name in names.items()
    }


class Inventory:
    """Describes the services of one swarm. `hosts` are by the names of nodes; `notes` name what will not move."""

    def __init__(
        self, nodes: Sequence[SwarmNode], hosts: Mapping[str, DockerHost], tasks: Sequence[Json]
    ) -> None:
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

    def service(self, service: Json) -> SwarmService:
        """Describe a service, and add its image to `images` if no registry has that."""
        tasks = self._last_tasks(service["ID"])
        found = SwarmService(
            service["Spec"], self._node_names(tasks), tuple(self._mounted_volumes(service["Spec"], tasks))
        )
        for port in service.get("Endpoint", {}).get("Ports") or ():
            asked = (service["Spec"].get("EndpointSpec") or {}).get("Ports") or ()
            if port.get("PublishedPort") not in {each.get("PublishedPort") for each in asked}:
                self.notes.append(
                    f"port {port['PublishedPort']} of service {found.name}: the swarm chose it, and Covey chooses anew"
                )
        try:
            return self._with_image(found, tasks)
        except InvalidArgument:  # the translation names it
            return found

    def volumes(self) -> tuple[SwarmVolume, ...]:
        """List the volumes of all nodes."""
        return tuple(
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
            if not tasks:  # the slots that it had are not known, so all count whose volumes exist
                known = {each["Name"] for host in self._hosts.values() for each in host.volumes}
                slots = (replace(shared, task_slot=str(slot)) for slot in range(1, len(known) + 2))
                nodes = {
                    name: [] for each in slots if (name := template.expand("mount", source, each)) in known
                }
        except InvalidArgument:  # the translation names it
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

    def _with_image(self, service: SwarmService, tasks: Sequence[Json]) -> SwarmService:
        """Say which image a service has. One that its spec pins is a registry's, unless that runs in the swarm itself."""
        image = reference.parse(service.spec["TaskTemplate"].get("ContainerSpec", {}).get("Image", ""))
        is_inside = (
            image.registry.startswith(tuple(f"{each}:" for each in _LOOPBACK)) or image.registry in _LOOPBACK
        )
        if image.digest and not is_inside:
            return service
        found = self._images_of(image, tasks)
        if not found:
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
        if digests and self._hosts[node].knows_registries and not is_inside:
            return replace(service, image_digest=digests[0])
        name = replace(image, tag=image.tag or "latest", digest="").familiar
        if any(
            each.name == name for each in self.images.values()
        ):  # another service has another image by this name
            name = f"{name}-{chosen['Id'].partition(':')[2][:12]}"
        self.images.setdefault(chosen["Id"], SwarmImage(chosen["Id"], name, node))
        return replace(service, image_id=chosen["Id"])

    def _images_of(self, image: reference.Reference, tasks: Sequence[Json]) -> list[tuple[str, Json]]:
        """List with their nodes the images that tasks run, or else those with this name. The newest comes last."""
        running = [
            (node, each)
            for task in tasks
            if (node := self._nodes[task["NodeID"]].name) in self._hosts
            for each in self._hosts[node].images
            if each["Id"] == self._containers.get(task["ID"], {}).get("ImageID")
        ]
        wanted = replace(image, tag="").familiar if image.digest else image.familiar
        named = [
            (node, each)
            for node, host in self._hosts.items()
            for each in host.images
            if wanted in (*(each.get("RepoTags") or ()), *(each.get("RepoDigests") or ()))
        ]
        return running or sorted(named, key=lambda each: each[1].get("Created", 0))


def host_notes(node: str, host: DockerHost) -> Iterator[str]:
    """Name what a node has besides the swarm."""
    plain = (each for each in host.containers if _TASK_LABEL not in (each.get("Labels") or {}))
    if names := sorted(each["Names"][0].lstrip("/") for each in plain):
        yield f"containers on {node} that are of no service: {', '.join(names)}"
    if labels := host.info.get("Labels"):
        yield f"the engine labels of {node} ({', '.join(labels)}): set them in its coveyd.toml"
    if (driver := host.info.get("LoggingDriver", "local")) not in ("json-file", "local"):
        yield f"the default log driver of {node} ({driver}): set it in its coveyd.toml"


def volume_notes(export: SwarmExport) -> Iterator[str]:
    """Name the volumes that an import does not copy."""
    for service in export.services:
        for target in sorted({each.target for each in service.volumes if each.anonymous}):
            yield f"the volume at {target} of service {service.name}: it is anonymous, or has an id in its name"
    for name in sorted({each.name for each in export.volumes}):
        copies, current, users = export.copies(name), export.current_nodes(name), export.users(name)
        driver = next((each.driver for each in copies.values() if each.driver != "local"), "")
        if not users:
            yield f"volume {name} on {', '.join(copies)}: no service has it"
        elif driver:
            yield f"volume {name}: Covey has no driver {driver}"
        elif any(each.options for each in copies.values()) or users[0][1].anonymous:
            continue
        elif not current:
            yield f"volume {name} on {', '.join(copies)}: no task shows which copy counts; import it with --volume"
        elif others := [node for node in copies if node not in current]:
            yield f"volume {name} on {', '.join(others)}: its tasks have the copy on {', '.join(current)}"

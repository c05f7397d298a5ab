"""Formats images and the use of disks, over all nodes. Sizes are written as Docker writes them."""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from covey.client.all_nodes import NodeAnswer
from covey.client.image_lists import as_node_image
from covey.docker_json.images import DockerImage, image_details
from covey.gotemplate import Fields
from covey.images.node_names import familiar_name, repo_digests
from covey.model.cluster_images import ListedImage, own_bytes, removal_command
from covey.model.quantity import counted, data_size
from covey.v1.images_pb2 import DiskUsage, Image
from covey.wording import text
from covey.wording.text import date

HEADERS = ("REPOSITORY", "TAG", "IMAGE ID", "CREATED", "SIZE", "NODES", "FROM")
IMAGE_HEADERS: Mapping[str, Any] = {
    "ID": "IMAGE ID",
    "Repository": "REPOSITORY",
    "Tag": "TAG",
    "Digest": "DIGEST",
    "CreatedSince": "CREATED",
    "CreatedAt": "CREATED AT",
    "Size": "SIZE",
    "Containers": "CONTAINERS",
    "Nodes": "NODES",
    "From": "FROM",
}
USAGE_HEADERS: Mapping[str, Any] = {
    "Node": "NODE",
    "Type": "TYPE",
    "TotalCount": "TOTAL",
    "Active": "ACTIVE",
    "Size": "SIZE",
    "Reclaimable": "RECLAIMABLE",
}
_NONE = "<none>"


@dataclass(slots=True)
class ShownImage:
    """An image, the names of the nodes that have it, and the ids of the tasks that need it.

    `kept` is what the cluster has of it, if it was loaded: the same image can have several manifests.
    """

    image: Image
    nodes: list[str] = field(default_factory=list[str])
    tasks: list[str] = field(default_factory=list[str])
    tags: set[str] = field(default_factory=set[str])
    digests: set[str] = field(default_factory=set[str])
    kept: list[ListedImage] = field(default_factory=list[ListedImage])
    repo_digests: set[str] = field(default_factory=set[str])

    def origin(self, name: str = "") -> str:
        """Say where the image is from, or one of its tags, which may have been pulled though the image was loaded."""
        if name:
            return "cluster" if any(name in each.image.names for each in self.kept) else "registry"
        return "cluster" if self.kept or self.image.from_cluster else "registry"


def images_of_nodes(answers: Iterable[NodeAnswer], kept: Iterable[ListedImage] = ()) -> list[ShownImage]:
    """Put together what the nodes have and what the cluster keeps, the newest image first."""
    found = dict[str, ShownImage]()
    for answer in answers:
        for response in answer.responses:
            for image in response.images.images:
                each = found.setdefault(image.id, ShownImage(image))
                each.nodes.append(answer.name)
                each.tasks += image.task_ids
                each.tags.update(image.tags)
                each.digests.update(image.digests)
                each.repo_digests.update(repo_digests(image))
    for listed in kept:
        image = as_node_image(listed.image)
        each = found.setdefault(image.id, ShownImage(image))
        each.kept.append(listed)
        each.nodes = sorted({*each.nodes, *(holder.name for holder in listed.holders)})
        each.tags.update(image.tags)
        each.digests.update(image.digests)
        each.repo_digests.update(repo_digests(image))
    return sorted(found.values(), key=lambda each: (-each.image.created_ns, each.image.id))


def image_fields(images: Iterable[ShownImage], now_ns: int, *, whole: bool = False) -> list[Fields]:
    """Return the fields of `image ls`: one item for each tag of each image, as in Docker."""
    items = list[Fields]()
    for each in images:
        digests = {
            familiar_name(name).partition("@")[0]: name.partition("@")[2]
            for name in (*sorted(each.digests), *sorted(each.repo_digests))
        }
        names = [familiar_name(name).rpartition(":")[::2] for name in sorted(each.tags)]
        tagged = {repository for repository, _ in names}
        names += [(repository, _NONE) for repository in digests if repository not in tagged]
        for repository, tag in names or [(_NONE, _NONE)]:
            items.append(
                Fields(
                    ID=f"sha256:{each.image.id}" if whole else text.short(each.image.id),
                    Repository=repository,
                    Tag=tag,
                    Digest=digests.get(repository, _NONE),
                    CreatedSince=text.ago(each.image.created_ns, now_ns) or "N/A",
                    CreatedAt=date(each.image.created_ns) or "N/A",
                    Size=data_size(each.image.size_bytes),
                    Containers=str(len(each.tasks)),
                    Nodes=",".join(each.nodes) if whole else text.first_few(each.nodes),
                    From=each.origin("" if tag == _NONE else f"{repository}:{tag}"),
                )
            )
    return items


def image_table(fields: Iterable[Fields]) -> str:
    """Return the table of `image ls`."""
    columns = ("Repository", "Tag", "ID", "CreatedSince", "Size", "Nodes", "From")
    return text.table(HEADERS, [[str(item[column]) for column in columns] for item in fields])


def image_entry(each: ShownImage) -> dict[str, Any]:
    """Return an image for JSON."""
    return {
        "id": each.image.id,
        "tags": sorted(each.tags),
        "digests": sorted(each.digests),
        "created": date(each.image.created_ns),
        "bytes": each.image.size_bytes,
        "labels": dict(each.image.labels),
        "nodes": each.nodes,
        "tasks": each.tasks,
        "from": each.origin(),
        "kept": [
            {
                "digest": listed.image.id,
                "names": list(listed.image.names),
                "holders": [holder.name for holder in listed.holders],
                "services": list(listed.services),
                "problem": listed.problem,
            }
            for listed in each.kept
        ],
    }


def docker_image(each: ShownImage) -> DockerImage:
    """Return what `docker image inspect` shows."""
    image = Image()
    image.CopyFrom(each.image)
    image.tags[:], image.digests[:] = sorted(each.tags), sorted(each.digests)
    image.cluster_digests[:] = sorted(each.digests - each.repo_digests)
    return image_details(image)


def inspected_image(each: ShownImage) -> dict[str, Any]:
    """Return an image with its configuration for JSON."""
    details = docker_image(each)
    platform = "/".join(part for part in (details.Os, details.Architecture, details.Variant) if part)
    return {
        **image_entry(each),
        "platform": platform,
        "layers": details.RootFS.Layers,
        "config": details.Config,
    }


def image_text(each: ShownImage) -> str:
    """Return the details of an image for people."""
    entry = inspected_image(each)
    config: dict[str, Any] = entry["config"]
    command = [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]
    lines = [
        ("ID", entry["id"]),
        ("Names", ", ".join(familiar_name(name) for name in entry["tags"])),
        ("From", entry["from"]),
        ("Platform", entry["platform"]),
        ("Created", entry["created"]),
        ("Size", f"{data_size(entry['bytes'])} in {len(entry['layers'])} layers"),
        ("Command", shlex.join(map(str, command))),
        ("Nodes", ", ".join(each.nodes)),
    ]
    for kept in entry["kept"]:
        lines += [("Digest", kept["digest"]), ("Kept on", ", ".join(kept["holders"]))]
        lines += [("Kept for", ", ".join(kept["services"])), ("Problem", kept["problem"])]
    return "\n".join(f"{title + ':':<10}{value}" for title, value in lines if value)


def unused_image_notes(kept: Sequence[ListedImage]) -> list[str]:
    """Say which of the cluster's images no service uses and no prune removes."""
    unused = [e.image for e in kept if not e.services and (e.image.names or e.image.nameless)]
    if not unused:
        return []
    unused.sort(key=lambda each: (each.meta.created_at_ns, each.id))
    size = data_size(own_bytes(unused, (each.image for each in kept)))
    return [
        f"the cluster keeps {counted(len(unused), 'image')} that no service uses ({size} on each node that stores "
        f"them). No prune removes them, as they may be the only copies. To remove them:\n  {removal_command(unused)}"
    ]


def usage_entry(name: str, usage: DiskUsage) -> dict[str, Any]:
    """Return a node's use of its disk for JSON: the sums, without single tasks and volumes."""
    sums = (each.name for each in usage.DESCRIPTOR.fields if each.message_type is None)
    return {"node": name, **{each: getattr(usage, each) for each in sums}}


def usage_fields(name: str, usage: DiskUsage) -> list[Fields]:
    """Return the fields of `system df`: one item for each type on each node."""
    rows = (
        ("Images", usage.images, usage.images_in_use, usage.image_bytes, usage.image_reclaimable_bytes),
        ("Containers", usage.containers, usage.containers_running, usage.container_bytes, 0),
        ("Volumes", usage.volumes, usage.volumes_in_use, usage.volume_bytes, usage.volume_reclaimable_bytes),
        ("Logs", usage.containers, usage.containers_running, usage.log_bytes, 0),
        *([("Build Cache", 1, 0, usage.build_bytes, 0)] if usage.build_bytes else []),
        *([("Set aside", usage.set_aside, 0, usage.set_aside_bytes, 0)] if usage.set_aside else []),
        *([("Trash", usage.trash, 0, usage.trash_bytes, 0)] if usage.trash else []),
    )
    return [
        Fields(
            Node=name,
            Type=kind,
            TotalCount=str(total),
            Active=str(active),
            Size=data_size(size),
            Reclaimable=_share(reclaimable, size),
        )
        for kind, total, active, size, reclaimable in rows
    ]


def _share(part: int, whole: int) -> str:
    return data_size(part) + (f" ({part * 100 // whole}%)" if whole else "")


def usage_table(nodes: Sequence[tuple[str, DiskUsage]]) -> str:
    """Return the table of `system df`: one line for each node."""
    rows = [
        (
            name,
            _counted(usage.images, usage.image_bytes),
            _counted(usage.containers, usage.container_bytes),
            _counted(usage.volumes, usage.volume_bytes),
            data_size(usage.log_bytes),
            data_size(usage.image_reclaimable_bytes + usage.volume_reclaimable_bytes),
            f"{data_size(usage.free_bytes)} of {data_size(usage.disk_bytes)}",
        )
        for name, usage in nodes
    ]
    headers = ("NODE", "IMAGES", "CONTAINERS", "VOLUMES", "LOGS", "RECLAIMABLE", "FREE")
    optional = {
        "BUILD CACHE": [data_size(usage.build_bytes) if usage.build_bytes else "0" for _, usage in nodes],
        "TRASH": [_counted(usage.trash, usage.trash_bytes) for _, usage in nodes],
        "SET ASIDE": [_counted(usage.set_aside, usage.set_aside_bytes) for _, usage in nodes],
    }
    shown = {header: cells for header, cells in optional.items() if set(cells) - {"0"}}
    return text.table(
        (*headers, *shown), [(*row, *more) for row, *more in zip(rows, *shown.values(), strict=True)]
    )


def _counted(number: int, size: int) -> str:
    return f"{number} ({data_size(size)})" if number else "0"

"""Formats volumes: a line of the list, and the fields of templates."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from covey.client.volume_copies import status
from covey.client.volume_restores import set_aside_text
from covey.client.volumes import NodeVolume
from covey.gotemplate import Fields
from covey.model.objects import BackupSeries, VolumeLocation, location_id
from covey.model.quantity import data_size

from . import text
from .backups import last_backup_text
from .standbys import fault_text, standby_text

HEADERS = ("NODE", "VOLUME NAME", "DRIVER", "CREATED", "USED BY")
TEMPLATE_HEADERS: Mapping[str, Any] = {
    "Name": "VOLUME NAME",
    "Node": "NODE",
    "Driver": "DRIVER",
    "Scope": "SCOPE",
    "Mountpoint": "MOUNTPOINT",
    "Labels": "LABELS",
    "Links": "LINKS",
    "Size": "SIZE",
    "Status": "STATUS",
    "Standby": "STANDBY",
    "Label": lambda key: key.upper(),
}


def table(
    items: Sequence[NodeVolume],
    now_ns: int,
    *,
    sizes: bool,
    whole: bool,
    backups: Mapping[str, BackupSeries] | None = None,
) -> str:
    """Return the list. `backups` are the series of copies, by their ids."""
    headers: Sequence[str] = HEADERS
    rows = [_row(each, now_ns, whole) for each in items]
    if sizes:
        headers = (*headers[:-1], "SIZE", headers[-1])
        rows = [(*row[:-1], size(each), row[-1]) for row, each in zip(rows, items, strict=True)]
    ages = [
        last_backup_text((backups or {}).get(location_id(each.node_id, each.name)), now_ns) for each in items
    ]
    if any(ages):
        headers = (*headers, "LAST BACKUP")
        rows = [(*row, each) for row, each in zip(rows, ages, strict=True)]
    if any(each.standby for each in items):
        headers = (*headers, "STANDBY")
        rows = [
            (*row, standby_text(each.standby, each.standby_node))
            for row, each in zip(rows, items, strict=True)
        ]
    if any(each.set_aside for each in items):
        headers = (*headers, "SET ASIDE")
        aside = ["; ".join(set_aside_text(copy, now_ns) for copy in each.set_aside) for each in items]
        rows = [(*row, each) for row, each in zip(rows, aside, strict=True)]
    if any(map(status, items)):
        headers = (*headers, "STATUS")
        rows = [(*row, status(each)) for row, each in zip(rows, items, strict=True)]
    return text.table(headers, rows)


def standby_warnings(items: Sequence[NodeVolume]) -> Iterator[str]:
    """Say what is wrong with the standbys of the list."""
    for each in items:
        if each.standby and (fault := fault_text(each.standby)):
            yield f"the standby of volume {each.name} of {each.node}: {fault}"


def forgotten_lines(node: str, volumes: Sequence[VolumeLocation]) -> Iterator[str]:
    """Say which data has left the cluster with a node."""
    if volumes:
        names = ", ".join(f"{each.name} (old copy)" if each.superseded else each.name for each in volumes)
        yield f"the cluster no longer tracks the volumes of {node}, whose files stay on that host: {names}"


def _row(item: NodeVolume, now_ns: int, whole: bool) -> tuple[str, ...]:
    """Return a line of the list."""
    kind = item.options.get("type", "")
    driver = f"{item.driver} ({kind})" if kind else item.driver
    name = item.name if whole or len(item.name) < 64 else text.short(item.name)  # a random one
    return item.node, name, driver, text.ago(item.created_at_ns, now_ns), _tasks(item, whole)


def size(item: NodeVolume) -> str:
    """Return how large a volume is."""
    return data_size(item.size_bytes, 4) if item.size_bytes >= 0 else "N/A"


def _tasks(item: NodeVolume, whole: bool) -> str:
    def shown(task: str) -> str:
        return task if whole else task.rpartition(".")[0] or task

    waiting = set(map(shown, item.awaited_by))
    held = (f"{each} ({'waits' if each in waiting else 'ended'})" for each in map(shown, item.held_by))
    used = (shown(each) + (" (waits)" if each in item.awaited_by else "") for each in item.used_by)
    tasks = dict.fromkeys([*used, *held])
    return text.first_few(list(tasks)) if tasks else ""


def fields(item: NodeVolume) -> Fields:
    """Return the fields of `volume ls`. All are texts, as in Docker."""
    return Fields(
        Name=item.name,
        Node=item.node,
        Driver=item.driver,
        Scope="local",
        Mountpoint=item.mountpoint,
        Labels=",".join(f"{key}={value}" for key, value in sorted(item.labels.items())),
        Links=str(item.references),
        Size=size(item),
        Status=status(item),
        Standby=standby_text(item.standby, item.standby_node),
        Label=lambda key: item.labels.get(key, ""),
    )

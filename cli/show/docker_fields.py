"""The fields that templates have for each item of a list: those of Docker's client, with its headers for tables."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from covey.client.views import ServiceDetail
from covey.gotemplate import Fields
from covey.model.objects import Network, Node, StoredFile
from covey.wording import networks, tasks, text
from covey.wording.events import ClusterEvent
from covey.wording.text import enum_text


def _label_header(key: str) -> str:
    return key.rpartition(".")[2].replace("-", " ").replace("_", " ").upper()


SERVICE_HEADERS: Mapping[str, Any] = {
    "ID": "ID",
    "Name": "NAME",
    "Mode": "MODE",
    "Replicas": "REPLICAS",
    "Image": "IMAGE",
    "Ports": "PORTS",
}
STACK_HEADERS: Mapping[str, Any] = {"Name": "NAME", "Services": "SERVICES"}
NODE_HEADERS: Mapping[str, Any] = {
    "ID": "ID",
    "Self": "",
    "Hostname": "HOSTNAME",
    "Status": "STATUS",
    "Availability": "AVAILABILITY",
    "ManagerStatus": "MANAGER STATUS",
    "TLSStatus": "TLS STATUS",
    "EngineVersion": "ENGINE VERSION",
    "Address": "ADDRESS",
}
TASK_HEADERS: Mapping[str, Any] = {
    "ID": "ID",
    "Name": "NAME",
    "Image": "IMAGE",
    "Node": "NODE",
    "DesiredState": "DESIRED STATE",
    "CurrentState": "CURRENT STATE",
    "Error": "ERROR",
    "Ports": "PORTS",
}
NETWORK_HEADERS: Mapping[str, Any] = {
    "ID": "NETWORK ID",
    "Name": "NAME",
    "Driver": "DRIVER",
    "Scope": "SCOPE",
    "IPv4": "IPV4",
    "IPv6": "IPV6",
    "Internal": "INTERNAL",
    "Labels": "LABELS",
    "CreatedAt": "CREATED AT",
    "Label": _label_header,
}
FILE_HEADERS: Mapping[str, Any] = {
    "ID": "ID",
    "Name": "NAME",
    "Driver": "DRIVER",
    "CreatedAt": "CREATED",
    "UpdatedAt": "UPDATED",
    "Labels": "LABELS",
    "Label": _label_header,
}


def service_fields(detail: ServiceDetail) -> Fields:
    """Return the fields of `service ls`."""
    return Fields(
        ID=text.short(detail.service.id),
        Name=detail.service.name,
        Mode=tasks.mode_word(detail),
        Replicas=tasks.replicas(detail),
        Image=detail.stable.spec.task.container.image,
        Ports=tasks.ports_of(detail),
    )


def node_fields(node: Node, manager_status: str, own_id: str, *, awaited: bool = False) -> Fields:
    """Return the fields of `node ls`. A node is `awaited` if a rotation of the root waits for it."""
    return Fields(
        ID=node.id,
        Self=node.id == own_id,
        Hostname=node.description.hostname,
        Status=enum_text(node.status.state).capitalize(),
        Availability=enum_text(node.spec.availability).capitalize(),
        ManagerStatus=manager_status,
        TLSStatus="Needs Rotation" if awaited else "Ready",
        EngineVersion=node.description.engine_version,
        Address=node.status.address,
    )


def task_fields(row: Sequence[str], *, indented: bool) -> Fields:
    """Return the fields of `service ps` from a line of its table. Only tables show earlier tasks `indented`."""
    fields = Fields(zip(TASK_HEADERS, row, strict=True))
    if not indented:
        fields["Name"] = fields["Name"].removeprefix(tasks.INDENT)
    return fields


def network_fields(network: Network, whole: bool) -> Fields:
    """Return the fields of `network ls`. All are texts, as in Docker, also `true` and `false`."""
    return Fields(
        ID=text.short(network.id, whole),
        Name=network.spec.name,
        Driver=network.spec.driver,
        Scope=networks.scope(network),
        IPv4=_truth(network.spec.ipv4),
        IPv6=_truth(network.spec.ipv6),
        Internal=_truth(network.spec.internal),
        CreatedAt=_go_time(network.meta.created_at_ns),
        **_labels(network.spec.labels),
    )


def file_fields(file: StoredFile, now_ns: int) -> Fields:
    """Return the fields of `secret ls` and `config ls`."""
    return Fields(
        ID=file.id,
        Name=file.spec.name,
        Driver="",
        CreatedAt=text.ago(file.meta.created_at_ns, now_ns),
        UpdatedAt=text.ago(file.meta.updated_at_ns, now_ns),
        **_labels(file.spec.labels),
    )


def event_fields(event: ClusterEvent) -> Fields:
    """Return the fields of an event."""
    attributes = {"name": event.name, **event.attributes}
    return Fields(
        Type=event.kind,
        Action=event.action,
        Actor=Fields(ID=event.id, Attributes=attributes),
        Scope="swarm",
        Time=event.at_ns // 1_000_000_000,
        TimeNano=event.at_ns,
    )


def _labels(labels: Mapping[str, str]) -> dict[str, str | Callable[[str], str]]:
    listed = ",".join(f"{key}={value}" for key, value in sorted(labels.items()))
    return {"Labels": listed, "Label": lambda key: labels.get(key, "")}


def _truth(value: bool) -> str:
    return "true" if value else "false"


def _go_time(ns: int) -> str:
    """Return a time as Go prints it: `2030-01-31 12:00:00 +0000 UTC`."""
    from covey.docker_json import date

    return date(ns).replace("T", " ").replace("Z", " +0000 UTC")

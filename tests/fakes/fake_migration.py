"""A swarm and a cluster in memory, for the real code of export and import.

The swarm does what Docker's does in `tests/clients/test_migrate_swarm.py`: it moves no data, and deletes the tasks of a
service that is scaled to 0. A volume is one file of rows.
"""

import io
import tarfile
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from cli.migration.exported import SwarmNode, SwarmVolume
from cli.migration.io.source_host import FolderSurvey
from covey.archives.digest import ArchiveDigest
from covey.client.views import Plan, ServiceDetail
from covey.client.volumes import NodeAnswers
from covey.errors import NotFound
from covey.model.objects import (
    Node,
    NodeDescription,
    NodeStatus,
    Revision,
    Service,
    StoredFile,
    Volume,
)
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState, VolumeState
from covey.v1.node_calls_pb2 import NodeCallRequest, NodeCallResponse

NODES = ("h1", "h2")


class Killed(BaseException):
    """The import has died."""


def archive_of(rows: str) -> bytes:
    packed, entry = io.BytesIO(), tarfile.TarInfo("rows")
    entry.size = len(rows)
    with tarfile.open(fileobj=packed, mode="w") as tar:
        tar.addfile(entry, io.BytesIO(rows.encode()))
    return packed.getvalue()


@dataclass
class ModelService:
    """`node` is that of its last task, also when the swarm has forgotten that. It has a volume of its own name."""

    name: str
    restart: str = "any"
    release: int = 1
    replicas: int = 1
    node: str = "h1"
    state: str = "running"
    version: int = 1
    previous: dict[str, Any] | None = None

    @property
    def image(self) -> str:
        return f"{self.name}:{self.release}@sha256:{self.release:064x}"

    def spec(self) -> dict[str, Any]:
        container = {
            "Image": self.image,
            "Mounts": [{"Type": "volume", "Source": self.name, "Target": "/data"}],
        }
        task = {"ContainerSpec": container, "RestartPolicy": {"Condition": self.restart}}
        return {"Name": self.name, "Mode": {"Replicated": {"Replicas": self.replicas}}, "TaskTemplate": task}

    def update(self, **fields: Any) -> None:
        self.previous, self.version = self.spec(), self.version + 1
        vars(self).update(fields)


@dataclass
class ModelSwarm:
    """`rows` and `written_at` are by node and volume. The registry has all images but the `deleted`."""

    services: dict[str, ModelService]
    rows: dict[tuple[str, str], str] = field(default_factory=dict)
    written_at: dict[tuple[str, str], int] = field(default_factory=dict)
    deleted: set[str] = field(default_factory=set)
    now: int = 0

    def write(self, service: ModelService) -> None:
        self.now += 1
        place = service.node, service.name
        self.rows[place], self.written_at[place] = f"{self.rows.get(place, '')} {self.now}", self.now

    def docker(self, address: str) -> Any:
        node = address.removeprefix("ssh://")
        return nullcontext(SimpleNamespace(ask=lambda path: self._answer(node, path), uses_sudo=False))

    def _answer(self, node: str, path: str) -> Any:
        own = {"ControlAvailable": True, "NodeID": node, "Cluster": {"ID": "swarm"}}
        all_services = self.services.values()
        return {
            "/info": {"Swarm": own, "DockerRootDir": "/docker", "SystemTime": f"{self.now:06}"},
            "/swarm": {"ID": "swarm"},
            "/nodes": [
                {"ID": each, "Status": {"State": "ready", "Addr": each}, "Spec": {"Availability": "active"}}
                for each in NODES
            ],
            "/services": [
                {
                    "ID": each.name,
                    "Spec": each.spec(),
                    "PreviousSpec": each.previous,
                    "Version": {"Index": each.version},
                }
                for each in all_services
            ],
            "/tasks": [self._task(each) for each in all_services if each.replicas],
            "/volumes": {
                "Volumes": [
                    {"Name": name, "Driver": "local", "Mountpoint": name}
                    for at, name in self.rows
                    if at == node
                ]
            },
        }.get(path, [])

    @staticmethod
    def _task(service: ModelService) -> dict[str, Any]:
        status = {"State": service.state, "ContainerStatus": {"ContainerID": "c"}}
        wanted = "running" if service.state == "running" else "shutdown"
        place = {
            "ServiceID": service.name,
            "NodeID": service.node,
            "Slot": 1,
            "Version": {"Index": service.version},
        }
        return {"ID": service.name, "CreatedAt": "", "Status": status, "DesiredState": wanted, **place}


@dataclass
class ModelHost:
    swarm: ModelSwarm
    node: SwarmNode

    async def survey(self, path: str) -> FolderSurvey:
        return FolderSurvey(self.swarm.rows[self.node.name, path], 1, 1)

    async def archive(self, volume: SwarmVolume, *, may_change: bool) -> AsyncIterator[bytes]:
        yield archive_of(self.swarm.rows[self.node.name, volume.name])

    async def check_tar(self) -> None:
        pass

    async def is_mounted(self, volume: SwarmVolume, *, for_writing: bool) -> bool:
        return False

    async def written_since_export(self, names: list[str]) -> list[str]:
        return [
            each
            for each in names
            if self.swarm.written_at.get((self.node.name, each), 0) > int(self.node.read_at)
        ]


class ModelCluster:
    """Has the calls of `ClusterClient` that an import makes. The import dies before or after the nth change."""

    channel = None

    def __init__(self, swarm: ModelSwarm, on_start: Callable[[ServiceSpec], None]) -> None:
        self._swarm, self._on_start = swarm, on_start
        self._record: tuple[StoredFile, bytes] | None = None
        self._ids = 0
        self.details = dict[str, ServiceDetail]()
        self.archives = dict[tuple[str, str], bytes]()
        self.started = set[str]()
        self.steps_left = -1

    def install(self, patch: pytest.MonkeyPatch) -> None:
        images = SimpleNamespace(list=self.networks, why_missing=self._why_missing)
        for name, fake in {
            "swarm_reader.DockerApi": self._swarm.docker,
            "source_swarm.DockerApi": self._swarm.docker,
            "importer.SourceHost": lambda node: ModelHost(self._swarm, node),
            "importer.ClusterImages": lambda _: images,
            "service_import.ClusterImages": lambda _: images,
            "service_import.plan_stop_or_start": AsyncMock(return_value=Plan()),
            "volume_copier.call_node": self._call_node,
            "volume_import.find_volumes": self._find_volumes,
        }.items():
            patch.setattr(f"cli.migration.io.{name}", fake)

    def _change(self, change: Callable[[], object]) -> None:
        for step in (change, lambda: None):
            self.steps_left -= 1
            if self.steps_left == 0:
                raise Killed
            step()

    async def nodes(self) -> list[Node]:
        return [await self.get_node(each) for each in NODES]

    async def get_node(self, id: str) -> Node:
        return Node(id=id, description=NodeDescription(hostname=id), status=NodeStatus(state=NodeState.READY))

    async def networks(self) -> list[Any]:
        return []

    async def files(self, kind: object) -> list[Any]:
        return []

    async def get_file(self, kind: object, name: str) -> tuple[StoredFile, bytes]:
        if self._record is None:
            raise NotFound(name)
        return self._record

    async def create_file(self, spec: Any, data: bytes) -> None:
        self._change(lambda: setattr(self, "_record", (StoredFile(spec=spec), data)))

    async def update_file(self, id: str, version: int, spec: Any, data: bytes, *, revoke: bool) -> None:
        await self.create_file(spec, data)

    async def _why_missing(self, spec: ServiceSpec, id: str) -> str:
        container = spec.task.container
        return (
            "it is deleted" if any(each.startswith(container.image) for each in self._swarm.deleted) else ""
        )

    async def services(self) -> list[ServiceDetail]:
        return list(self.details.values())

    async def get_service(self, id: str) -> ServiceDetail:
        return self.details[id]

    async def service_names(self) -> set[str]:
        return {each.service.name for each in self.details.values()}

    async def tasks(self, id: str) -> list[str]:
        return ["a task"] * (id in self.started)

    async def create_service(
        self, spec: ServiceSpec, resolves: bool, *, stopped: bool
    ) -> tuple[str, list[str]]:
        assert stopped
        assert spec.name not in await self.service_names()
        self._ids += 1
        id = str(self._ids)
        detail = ServiceDetail(
            service=Service(id=id, name=spec.name, stopped=True), revision=Revision(number=1, spec=spec)
        )
        self._change(lambda: self.details.update({id: detail}))
        return id, []

    async def remove_service(self, id: str) -> None:
        assert id not in self.started, "a service that has started is its owner's"
        self._change(lambda: self.details.pop(id))

    async def start_service(self, id: str) -> None:
        def start() -> None:
            assert id not in self.started, "its owner has stopped it"
            self._on_start(self.details[id].revision.spec)
            self.started.add(id)
            self.set_stopped(id, stopped=False)

        self._change(start)

    def set_stopped(self, id: str, *, stopped: bool) -> None:
        self.details[id] = replace(
            self.details[id], service=replace(self.details[id].service, stopped=stopped)
        )

    async def stored_volumes(self, name: str = "") -> list[Volume]:
        return [
            Volume(f"{node}.{volume}", name=volume, home=node, state=VolumeState.READY, is_written=bool(data))
            for (node, volume), data in self.archives.items()
            if name in ("", volume)
        ]

    async def _find_volumes(self, channel: None, nodes: Any, name: str, *, sizes: bool) -> NodeAnswers:
        return NodeAnswers([(each, self._volumes_of(each.id)) for each in nodes], [])

    def _volumes_of(self, node_id: str) -> NodeCallResponse:
        response = NodeCallResponse()
        for (node, name), data in self.archives.items():
            if node == node_id:
                response.volumes.volumes.add(name=name)
                response.volumes.used.extend([name] * bool(data))
        return response

    @asynccontextmanager
    async def _call_node(self, channel: None, request: NodeCallRequest) -> AsyncIterator[Any]:
        node = request.node_id

        async def responses() -> AsyncIterator[NodeCallResponse]:
            response = self._volumes_of(node)
            if request.HasField("create_volume"):
                self._change(lambda: self.archives.setdefault((node, request.create_volume.name), b""))
            elif request.HasField("remove_volumes"):
                self._change(lambda: self.archives.pop((node, request.remove_volumes.names[0])))
            elif request.HasField("digest_volume"):
                digest = ArchiveDigest()
                digest.update(self.archives[node, request.digest_volume.name])
                response.volume_digest.digest = digest.hexdigest()
            yield response

        async def upload(pieces: AsyncIterator[bytes], size: int) -> NodeCallResponse:
            name, data = request.restore_volume.name, b"".join([each async for each in pieces])
            assert name not in {self.details[id].service.name for id in self.started}, "a task has used it"
            self._change(lambda: self.archives.update({(node, name): data}))
            return NodeCallResponse()

        yield SimpleNamespace(responses=responses(), upload=upload)

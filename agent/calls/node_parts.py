"""What the operations of calls work with."""

# shell: its default waits for nothing

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from pathlib import Path

from agent.history.recorder import HistoryRecorder
from agent.images.blobs import BlobStore
from agent.images.cluster_blobs import ClusterBlobs
from agent.images.image_collector import ImageCollector
from agent.images.images import Images
from agent.network.networks import Networks
from agent.proxy.proxy import Proxy
from agent.runtime.runtime import Runtime
from agent.tasks.events import PauseChanged, StopPlanned
from agent.tasks.io.start_holds import StartHolds
from agent.tasks.kept_volumes import VolumesToKeep
from agent.tasks.node_tasks import NodeTasks
from agent.volumes.standbys import Standbys
from covey.model.images.registries import DEFAULTS, RegistrySettings

from .node_events import NodeEvents


async def _saved_at_once() -> None:
    """Wait for nothing, as tests have no disk."""


@dataclass(frozen=True, slots=True)
class NodeParts:
    """The parts of the agent that operations use. They read what is known of the tasks, and never change it.

    Whoever removes a container says so by `container_removed`, and `tell_tasks` takes what else they must know.

    `events` takes what happens on the node, for those who watch it. `wait_saved` waits until all that is known of the
    tasks now is on disk. `kept_volumes` returns what no prune may remove now.
    """

    runtime: Runtime
    images: Images
    networks: Networks
    tasks: NodeTasks
    collector: ImageCollector
    events: NodeEvents = field(default_factory=NodeEvents)
    wait_saved: Callable[[], Awaitable[None]] = _saved_at_once
    container_removed: Callable[[str], None] = lambda _id: None
    tell_tasks: Callable[[PauseChanged | StopPlanned], None] = lambda _event: None
    kept_volumes: Callable[[], VolumesToKeep] = VolumesToKeep
    blobs: BlobStore | None = None
    cluster_blobs: ClusterBlobs | None = None
    registries: RegistrySettings = DEFAULTS
    proxy: Proxy | None = None
    standbys: Standbys | None = None
    history: HistoryRecorder | None = None
    state: Path | None = None
    start_holds: StartHolds = field(default_factory=StartHolds)

    def owner_of(self, task_id: str) -> str:
        """Return the id under which the files of a task are kept; empty if they go with its container."""
        record = self.tasks.records.get(task_id)
        return (
            record.task.service_id
            if record and record.task.service_id in self.runtime.kept.containers
            else ""
        )

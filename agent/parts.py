"""What an agent is made of. `agent.wiring` makes the real parts, and tests put fakes in their places."""

from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from agent.calls.received_call import Operation, Operations
from agent.condition_reporter import ConditionSource
from agent.disk_watcher import DiskWatcher
from agent.dns.names import Names
from agent.history.recorder import HistoryRecorder
from agent.images.blobs import BlobStore
from agent.images.image_collector import CollectorSettings
from agent.images.images import Images
from agent.local_server import LocalServer
from agent.network.networks import Networks
from agent.proxy.proxy import Proxy
from agent.runtime.runtime import Runtime
from agent.session.messages import NodeMembership
from agent.tasks.io.database import Database
from agent.tunnels.tunnels import Tunnels
from covey.model.diagnosis.host_files import HostFile
from covey.model.images.registries import DEFAULTS, RegistrySettings
from covey.model.specs import Resources
from covey.wire.channel import Channel

from .volumes.standbys import Standbys


@dataclass(frozen=True, slots=True)
class Parts:
    """What an agent is made of.

    `connect` opens a channel to the manager at an address. `apply_membership` has coveyd change this node's role as the
    managers want it, and raises the error that coveyd answers. `local` serves the socket by which root on this host
    reaches the agent. `resolv_conf` names the servers that tasks ask for names outside the cluster. `describe_host`
    returns files for a report of a problem, with at most so many bytes. `collection` says which images are removed.
    `disks` and `condition_sources` find out what is wrong with the node, and `read_resources` what it offers now.
    `note_clone` tells coveyd why the managers refuse this host as a clone, or with "" that they accept it.
    """

    runtime: Runtime
    images: Images
    networks: Networks
    tunnels: Tunnels
    names: Names
    database: Database
    connect: Callable[[str], Channel]
    apply_membership: Callable[[NodeMembership], Coroutine[None, None, None]]
    local: LocalServer = field(default_factory=LocalServer)
    resolv_conf: Path = Path("/dev/null")
    describe_host: Callable[[int], tuple[HostFile, ...]] = lambda _bytes_max: ()
    collection: CollectorSettings = field(default_factory=CollectorSettings)
    condition_sources: Sequence[ConditionSource] = ()
    read_resources: Callable[[], Resources] | None = None
    needs_reboot: Callable[[], bool] | None = None
    note_clone: Callable[[str], None] = lambda _reason: None
    disks: DiskWatcher | None = None
    blobs: BlobStore | None = None
    registries: RegistrySettings = DEFAULTS
    proxy: Proxy | None = None
    standbys: Standbys | None = None
    history: HistoryRecorder | None = None
    operations: Operations = field(default_factory=dict[str, Operation])  # of calls that concern no task

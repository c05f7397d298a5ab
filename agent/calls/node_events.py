"""What happens on this node, for everybody who watches it."""

# shell: reads the clock

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator, Mapping

from covey import limits
from covey.errors import ResourceExhausted
from covey.io.waiting import Broadcast
from covey.trash.entries import TrashedFiles, TrashKind
from covey.v1.containers_pb2 import ContainerEvent


class NodeEvents:
    """Passes events on to all watchers, and remembers the last ones.

    Whoever publishes never waits. A watcher that reads too slowly is cut off, so it knows that it has missed something.
    """

    def __init__(self) -> None:
        self._last: deque[ContainerEvent] = deque(maxlen=limits.node_events_kept)
        self._watchers: set[asyncio.Queue[ContainerEvent]] = set()
        self._containers: dict[str, tuple[str, Mapping[str, str]]] = {}
        self.removal = Broadcast()

    def learn(self, container_id: str, attributes: Mapping[str, str], shown_id: str = "") -> None:
        """Take what all events of a container say of it. `shown_id`: clients know it by another id."""
        self._containers[container_id] = (shown_id or container_id, attributes)

    def tell(self, container_id: str, action: str, **attributes: str) -> None:
        """Publish an event of a container, unless it was removed."""
        if (known := self._containers.get(container_id)) is not None:
            self.publish("container", action, known[0], {**known[1], **attributes})

    def removed(self, container_id: str) -> None:
        """Tell that a container was removed. That is told once, however often it is tried."""
        # The container of one run is known by the id of its one-off task, which goes on.
        if container_id in self._containers and self._containers[container_id][0] == container_id:
            self.tell(container_id, "destroy")
        self._containers.pop(container_id, None)
        self.removal.notify()

    def trash_evicted(self, entry: TrashedFiles, reason: str) -> None:
        """Tell that an entry of the trash was deleted before its time."""
        note = entry.note
        action = "remove-set-aside" if note.kind is TrashKind.REPLACED else "remove-from-trash"
        attributes = {"driver": "local", "kind": note.kind, "cause": note.cause, "reason": reason}
        self.publish("volume", action, note.name, attributes)

    def publish_volume(self, action: str, name: str, reason: str) -> None:
        """Publish that a volume was created or removed. A `reason` says why the trash has not taken its files."""
        self.publish("volume", action, name, {"driver": "local"} | ({"reason": reason} if reason else {}))

    def publish(self, kind: str, action: str, id: str, attributes: Mapping[str, str]) -> None:
        """Tell what has just happened, in Docker's words: `container`, `die`."""
        event = ContainerEvent(kind=kind, action=action, id=id, attributes=attributes, at_ns=time.time_ns())
        self._last.append(event)
        for watcher in self._watchers:
            if not watcher.full():
                watcher.put_nowait(event)

    async def watch(self, since_ns: int = 0) -> AsyncGenerator[ContainerEvent, None]:
        """Yield the events since a time that are remembered, then an empty one, then new ones.

        Raises `ResourceExhausted` if too many wait to be read.
        """
        earlier = [each for each in self._last if 0 < since_ns <= each.at_ns]
        watcher: asyncio.Queue[ContainerEvent] = asyncio.Queue(limits.node_events_waiting)
        self._watchers.add(watcher)
        try:
            for each in (*earlier, ContainerEvent()):
                yield each
            while not watcher.full():
                yield await watcher.get()
            raise ResourceExhausted(
                f"{limits.node_events_waiting} events were waiting to be read; read them faster, or use a filter"
            )
        finally:
            self._watchers.discard(watcher)

"""The commands that Docker's clients have created in containers of this node, to start them next."""

# shell: gives them ids, and forgets them after a while

import secrets
import time
from dataclasses import dataclass, field

from covey import limits
from covey.client.node_calls import NodeCall
from covey.errors import NotFound, ResourceExhausted
from covey.v1.exec_pb2 import Exec


@dataclass(slots=True)
class ExecInstance:
    """A command in a container. `code` is its exit code once it has ended, and `call` the call that runs it.

    Clients know the container by `container_id`. `keys` detach from the command; without any, nobody can.
    """

    task_id: str
    wanted: Exec
    stdout: bool = True
    stderr: bool = True
    container_id: str = ""
    keys: bytes = b""
    id: str = field(default_factory=lambda: secrets.token_hex(32))
    since_s: float = field(default_factory=time.monotonic)
    started: bool = False
    pid: int = 0
    code: int | None = None
    call: NodeCall | None = None

    @property
    def running(self) -> bool:
        """Whether it runs now."""
        return self.started and self.code is None

    def end(self, code: int) -> None:
        """Note how it has ended."""
        self.code, self.call, self.since_s = code, None, time.monotonic()


class ExecInstances:
    """Finds instances by id. Those that nobody starts are forgotten, and those that have ended."""

    def __init__(self) -> None:
        self._known: dict[str, ExecInstance] = {}

    def add(self, instance: ExecInstance) -> None:
        """Remember an instance. Raises `ResourceExhausted` if there are too many."""
        self._forget()
        if sum(not each.started for each in self._known.values()) >= limits.exec_unstarted_max:
            raise ResourceExhausted(
                f"{limits.exec_unstarted_max} commands were created on this node and not started; start them, or wait"
            )
        self._known[instance.id] = instance

    def find(self, id: str) -> ExecInstance:
        """Return an instance. Raises `NotFound`."""
        self._forget()
        if id not in self._known:
            raise NotFound(f"No such exec instance: {id}")
        return self._known[id]

    def _forget(self) -> None:
        now_s = time.monotonic()
        for each in list(self._known.values()):
            kept_s = limits.exec_ended_s if each.started else limits.exec_unstarted_s
            if not each.running and each.since_s + kept_s < now_s:
                del self._known[each.id]

"""Limits how many actions run at once, and decides which of the waiting ones is next."""

from collections import deque
from dataclasses import dataclass, field

from .lifecycle import ActionKind

TASK_NETWORK_ACTIONS_AT_ONCE = 8  # those that wait are built together; more would delay the first of them
TASK_RUNTIME_ACTIONS_AT_ONCE = 8  # some of them wait for the disk, not for the CPU

# In order of priority: a container that only needs to be started goes before one that needs everything.
_RUNTIME = (ActionKind.START, ActionKind.REMOVE, ActionKind.CREATE)
_NETWORK = (ActionKind.ATTACH,)


@dataclass(slots=True)
class ConcurrencyLimits:
    """Two pools, as too much parallel work slows down the container runtime, and the kernel's networks.

    Other actions never wait here: signals, pulls, which the image store limits itself, and the removal of namespaces, for
    many go at once in little more time than one.
    """

    free: dict[tuple[ActionKind, ...], int] = field(
        default_factory=lambda: {
            _RUNTIME: TASK_RUNTIME_ACTIONS_AT_ONCE,
            _NETWORK: TASK_NETWORK_ACTIONS_AT_ONCE,
        }
    )
    queues: dict[ActionKind, deque[str]] = field(
        default_factory=lambda: {a: deque() for a in _RUNTIME + _NETWORK}
    )

    def acquire(self, kind: ActionKind) -> bool:
        """Take a slot for an action of this kind; False if none is free."""
        pool = _pool(kind)
        if pool is None:
            return True
        if self.free[pool] == 0:
            return False
        self.free[pool] -= 1
        return True

    def queue(self, kind: ActionKind, task_id: str) -> None:
        """Let a task wait for a place."""
        self.queues[kind].append(task_id)

    def release(self, kind: ActionKind) -> None:
        """The action has ended."""
        pool = _pool(kind)
        if pool is not None:
            self.free[pool] += 1

    def next(self) -> str | None:
        """Take the next task for which there is a free slot out of its queue; None if there is none."""
        for pool, free in self.free.items():
            if free:
                for kind in pool:
                    if self.queues[kind]:
                        return self.queues[kind].popleft()
        return None


def _pool(kind: ActionKind) -> tuple[ActionKind, ...] | None:
    return _RUNTIME if kind in _RUNTIME else _NETWORK if kind in _NETWORK else None

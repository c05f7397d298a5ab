"""Keeps Python's garbage collector from stalling a manager.

To find reference cycles, the collector looks at all objects now and then. With 100,000 tasks in the store that takes half
a second, which is as long as followers wait for their leader. So whenever a collection took too long, the objects that
survived it are frozen (`gc.freeze`): the collector skips them from then on. What the process has loaded when it starts is
frozen at once, since it would add 20 to 40 ms to each full collection.

Frozen objects are still freed once nothing refers to them. Only reference cycles among them are never freed, and the
manager makes hardly any.
"""

# shell: measures how long each garbage collection takes

import gc
import time
from collections.abc import Callable
from typing import Any

# Processor time; what survives a longer garbage collection is excluded from later ones.
SLOW_COLLECTION_MS = 10


def freeze_survivors() -> Callable[[], None]:
    """Freeze what is there, and what survives a collection that took too long. Returns a function that undoes this."""
    began = time.thread_time()

    def watch(phase: str, info: dict[str, Any]) -> None:
        nonlocal began
        if phase == "start":
            began = time.thread_time()
        elif (time.thread_time() - began) * 1000 > SLOW_COLLECTION_MS:
            gc.freeze()

    gc.freeze()
    gc.callbacks.append(watch)

    def undo() -> None:
        gc.callbacks.remove(watch)
        gc.unfreeze()

    return undo

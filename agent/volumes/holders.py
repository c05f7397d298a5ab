"""The interface by which snapshots ask the runtime about the containers that have a volume now."""

from collections import Counter
from collections.abc import Collection
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import Protocol


class Holders(Protocol):
    """`starting` counts, by volume, the containers that are being created."""

    starting: Counter[str]

    async def is_held(self, name: str, data: Path) -> bool:
        """Tell whether a container that has not ended has a volume, by its name or by a bind mount of its files."""
        ...

    def frozen(self, names: Collection[str], least: int, most_s: float) -> AbstractAsyncContextManager[None]:
        """Freeze the containers that have at `least` so many of these volumes.

        Raises `Unavailable` after the block if they did not stay frozen, as it took more than `most_s`.
        """
        ...

"""Makes later builds continue from a build with `--no-cache`.

Of several cached results of a step Docker takes the newest, and buildah 1.28 the oldest. The old ones cannot be removed,
as images may be built on them. So such a build gives its stages a new generation, which is a part of their cache key.

Two things are then rebuilt once: other stages with the same base and the same steps up to the first RUN or ADD, and
steps that mount a stage. For the ONBUILD steps of a base, 1.28 keeps using the oldest result until the cache is pruned.
If such a step reads an argument or a mount, the cache is not used.
"""

import hashlib
import uuid
from pathlib import Path

from covey.errors import FailedPrecondition


class CacheGenerations:
    """The generations of stages, a file for each in `folder`. A build that `renews` gets new ones."""

    def __init__(self, folder: Path, *, renews: bool) -> None:
        self._folder, self._renews = folder, renews
        self._new, self._used = dict[Path, str](), set[Path]()

    def of(self, beginning: str) -> str:
        """Return the generation of the stages that begin so; empty if they were never renewed."""
        path = self._folder / hashlib.sha256(beginning.encode()).hexdigest()
        self._used.add(path)
        if self._renews:
            return self._new.setdefault(path, uuid.uuid4().hex)
        return path.read_text() if path.exists() else ""

    def discard(self) -> None:
        """Keep later builds from the steps that this one has cached."""
        self._new = {path: uuid.uuid4().hex for path in self._used}
        self.save()

    def save(self) -> None:
        """Keep the new generations, once their build has succeeded."""
        try:
            for path, generation in self._new.items():
                self._folder.mkdir(exist_ok=True)
                unfinished = path.with_suffix(f".{generation}")
                unfinished.write_text(generation)
                unfinished.replace(path)
        except OSError as error:
            raise FailedPrecondition(
                f"cannot write to {self._folder}: {error.strerror}; fix that, and build with --no-cache again"
            ) from error

"""The files of builds: their cache, what one build works in, and the lock for both."""

import fcntl
import json
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from covey import limits
from covey.errors import FailedPrecondition
from covey.io.cleanup import clean_up, remove_or_move
from covey.model.quantity import data_size

_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class DiskShort(FailedPrecondition):
    """A build would take the room that the manager needs."""


class BuildFolders:
    """`STATE/builds`. `work` exists only during a build, or after one that could not clean up."""

    def __init__(self, state: Path) -> None:
        self.root = state / "builds"
        self.cache, self.work = self.root / "cache", self.root / "work"
        self.containers = self.cache / "store/overlay-containers"  # buildah copies secrets there
        self._leftovers = self.root / "leftovers"

    def check_room(self) -> None:
        """Raise `DiskShort` unless a build may write more."""
        free = shutil.disk_usage(self.root).free
        if free < limits.build_disk_free_bytes:
            raise DiskShort(
                f"the build was stopped: the disk of {self.root} had only {data_size(free)} free, and builds "
                f"leave {data_size(limits.build_disk_free_bytes)} to the manager; free some space (`docker "
                "system prune`), or use `covey build` on another machine"
            )

    @contextmanager
    def try_lock(self) -> Iterator[bool]:
        """Give whether the folders are the caller's during the block."""
        with (self.root / "lock").open("w") as file:
            is_locked = False
            with suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                is_locked = True
            yield is_locked

    def prepare(self) -> dict[str, str]:
        """Make the folders of a build, and return the environment in which buildah and skopeo use them."""
        self.work.mkdir(exist_ok=True)
        (self.cache / "tmp").mkdir(parents=True, exist_ok=True)
        os.utime(self.cache)  # its last use
        settings = {"driver": "overlay", "graphroot": self.cache / "store", "runroot": self.work / "run"}
        lines = (f"{key} = {json.dumps(str(value), ensure_ascii=False)}\n" for key, value in settings.items())
        (self.work / "storage.conf").write_text("".join(("[storage]\n", *lines)))
        return {
            **{name: value for name, value in os.environ.items() if name.startswith("PYTHON")},
            "PATH": _PATH,
            "LANG": "C.UTF-8",
            "HOME": str(self.work),
            "TMPDIR": str(self.cache / "tmp"),  # buildah keeps the folders of `--mount=type=cache` there
            "CONTAINERS_STORAGE_CONF": str(self.work / "storage.conf"),
        }

    def remove_work(self) -> None:
        """Remove all but the cache. The caller has the lock."""
        self.work.mkdir(exist_ok=True)
        for each in list(self.cache.glob("tmp/*")):
            if not each.name.startswith("buildah-cache"):
                each.rename(self.work / f"tmp-{each.name}")
        remove_or_move(self.work, self._leftovers)

    def remove_cache(self) -> None:
        """Remove everything. The caller has the lock. A crash leaves no half of a cache for the next build."""
        clean_up(self._leftovers)
        self.remove_work()
        with suppress(FileNotFoundError):
            remove_or_move(self.cache.rename(self.work), self._leftovers)

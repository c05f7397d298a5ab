"""When a disk counts as nearly full, and the words for what fills it and what would free it. Pure."""

from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from covey import limits
from covey.model.quantity import data_size

_WORTH_BYTES, _WORTH_SHARE = 100_000_000, 200  # less than this, or than 1/200 of a small disk, is not named
_USERS_NAMED = 5


class DiskFill(Struct, frozen=True):
    """The bytes of a file system that are used, and those that any user can still write."""

    used: int = 0
    free: int = 0

    @property
    def percent(self) -> int:
        """How full it is, as `df` says it."""
        return -(-self.used * 100 // (self.used + self.free)) if self.used else 0

    @property
    def worth_bytes(self) -> int:
        """The least that makes a difference on this disk."""
        return max(min(_WORTH_BYTES, (self.used + self.free) // _WORTH_SHARE), 1)


class DiskUser(Struct, frozen=True):
    """Something at `path` that takes space. Those with one `title` add up. `command` would free `freed_bytes`."""

    title: str
    path: Path
    bytes: int
    command: str = ""
    freed_bytes: int = 0


class DiskSurvey(Struct, frozen=True):
    """A disk as it was when its `users` were measured. None: they were not."""

    fill: DiskFill
    users: Sequence[DiskUser] | None = None

    def is_outdated(self, now: DiskFill) -> bool:
        """Tell whether measuring again would give other words."""
        return abs(now.used - self.fill.used) >= now.worth_bytes

    def with_largest(self, cause: str) -> str:
        """Add the largest users to the cause of a condition, as many as fit."""
        names = [f"{title} {data_size(size)}" for title, size in self._largest()]
        while names:
            if len(text := f"{cause}. Largest: {', '.join(names)}") <= limits.node_condition_chars_max:
                return text
            names.pop()
        return cause

    def remedy(self) -> str:
        """Name the commands that would free something, and else only what a person can do."""
        useful = (e for e in self.users or () if e.command and e.freed_bytes >= self.fill.worth_bytes)
        best = sorted(useful, key=lambda each: -each.freed_bytes)[:2]
        commands = [f"`{each.command}` frees {data_size(each.freed_bytes)}" for each in best]
        return "; ".join([*commands, "delete data that you do not need, or enlarge the disk"])

    def _largest(self) -> list[tuple[str, int]]:
        if self.users is None:
            return []
        sizes = Counter[str]()
        for each in self.users:
            sizes[each.title] += max(each.bytes, 0)
        sizes["other files"] = self.fill.used - sizes.total()
        return [each for each in sizes.most_common(_USERS_NAMED) if each[1] >= self.fill.worth_bytes]


def is_nearly_full(fill: DiskFill, *, was: bool) -> bool:
    """Tell whether a disk is nearly full. It stays so until it is clearly emptier, so that this does not flap."""
    return (
        fill.percent > limits.disk_roomy_percent if was else fill.percent >= limits.disk_nearly_full_percent
    )

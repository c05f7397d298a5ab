"""Decides what changes of files mean: what each task of a service lacks, and whether tasks are to be replaced."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from cli.compose.stack import ComposeWatchCommand

from .rules import WatchRule


class FileState(NamedTuple):
    """What is known of a file or folder. `stamp` differs after each change."""

    is_folder: bool
    stamp: tuple[int, ...] = ()


Differences = Mapping[str, tuple[FileState | None, FileState | None]]
"""By path, what it was and what it is now. None: it is not there."""


class Sync(NamedTuple):
    """What to do in a task, in this order: remove paths, write files (local path, target), run commands."""

    removed: tuple[str, ...] = ()
    written: tuple[tuple[str, str], ...] = ()
    commands: tuple[ComposeWatchCommand, ...] = ()

    def parts(self) -> list["Sync"]:
        """Return a sync for each path."""
        return [
            *(Sync(removed=(each,)) for each in self.removed),
            *(Sync(written=(each,)) for each in self.written),
        ]


class Replacement(NamedTuple):
    """How the tasks of a service are to be replaced. A restart does so even if a rebuild gives the same image."""

    rebuilds: bool = False
    restarts: bool = False


@dataclass
class ServiceChanges:
    """All that has changed for one service since watching began. Each change has the next `version`; an image has 0."""

    version: int = 0
    _removed: dict[str, int] = field(default_factory=dict[str, int])
    _written: dict[str, tuple[int, str]] = field(default_factory=dict[str, tuple[int, str]])
    _commands: dict[WatchRule, int] = field(default_factory=dict[WatchRule, int])
    _replacement: Replacement = Replacement()  # noqa: RUF009  it is a tuple

    def record(self, rule: WatchRule, differences: Differences, *, only_files: bool = False) -> None:
        """Take in the differences below a rule's path. With `only_files` they are synced, and cause nothing else."""
        has_files, version = False, self.version + 1
        for path, (old, new) in differences.items():
            is_file = any(each and not each.is_folder for each in (old, new))
            if not rule.covers(path) or (path == rule.said.path and not is_file):
                continue
            has_files |= is_file
            if (target := rule.target_of(path)) is None:
                continue
            self.version = version
            if old and (new is None or new.is_folder != old.is_folder):
                self._removed[target] = version
                self._written.pop(target, None)
            if new:
                self._written[target] = (version, path)
        if has_files and not only_files:
            action, (rebuilds, restarts) = rule.said.action, self._replacement
            self._replacement = Replacement(
                rebuilds or action == "rebuild", restarts or action.endswith("restart")
            )
            if action == "sync+exec":
                self._commands[rule] = self.version = version

    def since(self, version: int) -> Sync:
        """Return what a task lacks that has this version. Folders are removed after their files, and written before."""
        written = sorted((target, path) for target, (at, path) in self._written.items() if at > version)
        return Sync(
            tuple(sorted((target for target, at in self._removed.items() if at > version), reverse=True)),
            tuple((path, target) for target, path in written),
            tuple(rule.said.exec for rule, at in self._commands.items() if at > version and rule.said.exec),
        )

    def take_replacement(self) -> Replacement:
        """Return what the changes since the last call ask for."""
        taken, self._replacement = self._replacement, Replacement()
        return taken

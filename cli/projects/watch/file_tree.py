"""What the files of a rule are like on the disk."""

import os
import stat
from collections.abc import Iterable

from cli.app import print_warnings
from covey.archives.entry import shown

from .changes import Differences, FileState
from .rules import WatchRule, below

_COPIED = (stat.S_IFREG, stat.S_IFLNK)


class FileTree:
    """The files that a rule covers, and the folders that can have some. Links are not followed."""

    def __init__(self, rule: WatchRule) -> None:
        self.rule = rule
        self.states = dict[str, FileState]()
        self._warned = set[str]()
        self.look_at([rule.said.path])

    def folders(self) -> set[str]:
        """Return the folders to watch. The nearest one above the rule's path tells when that itself comes or goes."""
        above = os.path.dirname(self.rule.said.path)
        while not os.path.isdir(above):
            above = os.path.dirname(above)
        readable = [above] if os.access(above, os.R_OK) else []
        return {*readable, *(path for path, state in self.states.items() if state.is_folder)}

    def look_at(self, paths: Iterable[str]) -> Differences:
        """Look again at these paths and all in them, and return what has changed. Those of other rules do not count."""
        root, old, new = self.rule.said.path, dict[str, FileState](), dict[str, FileState]()
        tops = {root if below(root, path) is not None else path for path in paths}
        for top in sorted(tops):
            parent = self.states.get(os.path.dirname(top))
            if top in old or top in new or not (top == root or (parent and parent.is_folder)):
                continue
            if (known := self.states.get(top)) and known.is_folder:
                old |= {path: state for path, state in self.states.items() if below(path, top) is not None}
            elif known:
                old[top] = known
            new |= self._scan(top)
        for path in old:
            del self.states[path]
        self.states |= new
        return {path: (old.get(path), new.get(path)) for path in old | new if old.get(path) != new.get(path)}

    def _scan(self, top: str) -> dict[str, FileState]:
        """Walk a path. `encode` raises for names that are not UTF-8, which no call to a node can carry."""
        found, left = dict[str, FileState](), [top]
        while left:
            path = left.pop()
            try:
                status = os.lstat(path)
                if stat.S_ISDIR(status.st_mode):
                    if self.rule.enters(path) and path.encode():
                        left += [os.path.join(path, name) for name in os.listdir(path)]
                        found[path] = FileState(True, (status.st_mode,))
                elif stat.S_IFMT(status.st_mode) in _COPIED and self.rule.covers(path) and path.encode():
                    stamp = (status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)
                    found[path] = FileState(False, stamp)
            except (FileNotFoundError, NotADirectoryError):
                continue  # it has gone meanwhile
            except (OSError, UnicodeEncodeError) as error:
                why = error.strerror if isinstance(error, OSError) else "its name is not UTF-8"
                self._warn(f"{shown(os.fsencode(path))} is not watched: {why}")
                # What cannot be seen is not taken for deleted.
                known = self.states.items()
                found |= {each: state for each, state in known if below(each, path) and not state.is_folder}
        return found

    def _warn(self, message: str) -> None:
        if message not in self._warned:
            self._warned.add(message)
            print_warnings([message])

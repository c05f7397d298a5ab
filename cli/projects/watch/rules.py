"""Which files a rule of `develop.watch` is about, and where they belong in a container."""

import posixpath
from collections.abc import Sequence
from dataclasses import dataclass, field

from cli.compose.stack import ComposeWatchRule
from covey.builds.patterns import IgnoreRules

_OF_TOOLS = (
    *(".git", ".idea", ".DS_Store", "*~", "*.kate-swp", ".goutputstream-*"),
    *(".*.sw[a-px]", "4913"),  # Vim; with the second it tries whether it may write to a folder
    *(".#*", "#*#"),  # Emacs
    "*___jb_???___",  # JetBrains
)
_NEVER_WATCHED = IgnoreRules("\n".join(f"**/{each}" for each in _OF_TOOLS))


def below(path: str, folder: str) -> str | None:
    """Return a path as seen from a folder: empty for the folder itself, None if it is outside."""
    inside = f"{folder.rstrip('/')}/"
    return "" if path == folder else path.removeprefix(inside) if path.startswith(inside) else None


@dataclass(eq=False)
class WatchRule:
    """A rule, with absolute paths that have no links in them.

    `of_context` are the patterns of the build context `context`. `binds` are the targets of the service's bind mounts.
    Raises `InvalidArgument` for a wrong pattern.
    """

    said: ComposeWatchRule
    context: str = ""
    of_context: Sequence[IgnoreRules] = ()
    binds: Sequence[str] = ()
    _ignore: IgnoreRules = field(init=False)
    _include: IgnoreRules = field(init=False)

    def __post_init__(self) -> None:
        self._ignore = IgnoreRules("\n".join(self.said.ignore), "ignore")
        self._include = IgnoreRules("\n".join(self.said.include), "include")

    def covers(self, path: str) -> bool:
        """Return whether changes of a path count. The file that a rule itself names always does."""
        own = below(path, self.said.path)
        if not own:
            return own is not None
        if self.said.include and not self._include.ignores(own):
            return False
        return not any(rules.ignores(name) for rules, name in self._patterns(path))

    def enters(self, folder: str) -> bool:
        """Return whether a folder, at or below the rule's path, can have files that count."""
        return not any(rules.ignores_all_in(name) for rules, name in self._patterns(folder))

    def _patterns(self, path: str) -> list[tuple[IgnoreRules, str]]:
        """Return the patterns that leave files out, each with the name that the path has for them."""
        own, in_context = below(path, self.said.path), below(path, self.context)
        pairs = [
            (_NEVER_WATCHED, own),
            (self._ignore, own),
            *((each, in_context) for each in self.of_context),
        ]
        return [(rules, name) for rules, name in pairs if name]

    def target_of(self, path: str) -> str | None:
        """Return where a file belongs in a container; None if it is not copied.

        Nothing is written into a bind mount: on a dev cluster that is the folder which is being watched.
        """
        if not self.said.syncs:
            return None
        own = below(path, self.said.path)
        if own == "" and self.said.target.endswith("/"):
            own = posixpath.basename(path)
        target = posixpath.normpath(f"/{self.said.target.lstrip('/')}/{own}".replace("//", "/"))
        return None if any(below(target, each) is not None for each in self.binds) else target

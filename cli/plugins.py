"""Commands that other packages add, by entry points of the group `covey.commands`.

A plugin keeps its name when Covey gets a command of that name, so an upgrade changes no script that calls it.
"""

import os
import sys
from collections.abc import Callable, Sequence
from functools import partial
from importlib.machinery import PathFinder
from pathlib import Path
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

GROUP = "covey.commands"

_RESERVED = {
    *"init join leave info version join-token unlock unlock-key cluster node service network secret".split(),
    *"config volume stack exec attach top cp stats port-forward image login logout system events".split(),
    *"help images pull rmi".split(),
    *(f"swarm {name}" for name in "init join join-token leave ca unlock unlock-key update".split()),
    *(f"container {name}" for name in ("exec", "attach", "top")),
}
"""What no plugin ever had, because Covey had it first. New commands do not belong here."""

_LATER = {"gateway.dashboard.command:dashboard"}
"""Covey's own entry points whose names another package may have had first."""


def find_plugin(words: Sequence[str]) -> click.Command | None:
    """Return the plugin that a command line begins with."""
    if not words or words[0] in _RESERVED or " ".join(words[:2]) in _RESERVED or not _may_exist(words[0]):
        return None
    load = installed_plugins().get(words[0])
    return load() if load else None


def installed_plugins() -> dict[str, Callable[[], click.Command]]:
    """Return what imports each plugin, by name. Of two with one name, the first on the path counts."""
    from importlib.metadata import entry_points  # here, because most commands do not need it

    found = dict[str, Callable[[], click.Command]]()
    for point in sorted(entry_points(group=GROUP), key=lambda each: (each.name, each.value in _LATER)):
        if point.name not in _RESERVED:
            found.setdefault(point.name, partial(_load, point))
    return found


def _may_exist(name: str) -> bool:
    """Return False if no package can have this plugin. That takes a fraction of the import of `importlib.metadata`."""
    if any(each is not PathFinder and hasattr(each, "find_distributions") for each in sys.meta_path):
        return True
    for place in sys.path:
        try:
            entries = os.listdir(place or ".")
        except NotADirectoryError:  # an archive
            return True
        except OSError:
            continue
        for entry in entries:
            if entry.lower().endswith(("dist-info", "egg-info")) and _names(Path(place, entry), name):
                return True
    return False


def _names(metadata: Path, name: str) -> bool:
    try:
        text = (metadata / "entry_points.txt").read_text(errors="replace")
    except OSError:  # most packages have none
        return False
    return GROUP in text and any(line.partition("=")[0].strip() == name for line in text.splitlines())


def listed_plugins() -> dict[str, click.Command]:
    """Return the plugins for help and completion, with a placeholder for each that cannot be loaded."""
    found = dict[str, click.Command]()
    for name, load in installed_plugins().items():
        try:
            found[name] = load()
        except click.ClickException:
            found[name] = click.Command(name, help=f"Cannot be loaded; `covey {name}` shows why.")
    return found


def _load(point: "EntryPoint") -> click.Command:
    try:
        command = point.load()
    except (Exception, SystemExit) as error:  # an import runs other people's code
        raise _unusable(point, f"{type(error).__name__}: {error}") from error
    if not isinstance(command, click.Command):
        raise _unusable(point, "it is not a click command")
    return command


def _unusable(point: "EntryPoint", why: str) -> click.ClickException:
    package, _, submodule = point.module.partition(".")
    found = PathFinder.find_spec(package)
    remedy = "check PYTHONPATH, or reinstall its package"
    if submodule and found is not None and found.submodule_search_locations is None:
        remedy = f"{found.origin} shadows the package {package!r}: rename it, or remove it from PYTHONPATH"
    return click.ClickException(f"cannot load the command {point.name!r} from {point.value}: {why}; {remedy}")

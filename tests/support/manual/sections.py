"""Reads what the manual's pages tell a user to type. A test runs one `##` section, in one shell and an empty folder.

In a block named `console`, a command begins with `$ ` and goes on after a backslash. What it prints follows it. A block
such as `yaml file=compose.yaml` is written to that file. `no-run: reason` after the language keeps a block from running.

What only the test needs is in `tests/e2e/docs/pages/PAGE.toml`, in a table that has the section's anchor as its name
(`top` for the text before the first section). `Settings` has its keys. Most sections need no table.
"""

import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.support.repository import ROOT

SETTINGS = ROOT / "tests/e2e/docs/pages"
_PART = re.compile(
    r"^## (?P<heading>[^\n]+)|^(?P<indent> *)```(?P<info>[^\n]*)\n(?P<text>.*?)^ *```$",
    re.MULTILINE | re.DOTALL,
)
_COMMAND = re.compile(r"^\$ ((?:.*\\\n)*.*)\n", re.MULTILINE)


@dataclass(frozen=True)
class Settings:
    """How a section is run. Commands are named by how they begin."""

    then: Sequence[str] = ()  # the anchors of sections that go on in the same shell
    ci: bool = False  # otherwise, only `make campaign` runs it
    cluster: Mapping[str, Any] | None = (
        None  # `DevClusterConfig` of a new one, in place of the shared cluster
    )
    copy: Mapping[str, str] = field(
        default_factory=dict
    )  # files in the folder, and their sources in the repository
    setup: str = ""  # shell code, which can use the functions in `shell.sh`
    before: Mapping[str, str] = field(default_factory=dict)  # commands, and shell code to run before them
    after: str = ""  # shell code that checks what the page does not show
    fails: Sequence[str] = ()  # the commands that must fail
    varies: Sequence[str] = ()  # patterns of what differs between runs, besides ids, times and sizes
    replace: Mapping[str, str] = field(
        default_factory=dict
    )  # words of the page, and the test's words for them
    own_images: Sequence[str] = ()  # the images that the section builds or loads


@dataclass(frozen=True)
class Command:
    typed: str
    shown: str


@dataclass(frozen=True)
class File:
    name: str
    text: str


@dataclass(frozen=True)
class Section:
    name: str
    steps: Sequence[Command | File]
    settings: Settings

    @property
    def commands(self) -> list[Command]:
        return [step for step in self.steps if isinstance(step, Command)]

    @property
    def makes_its_cluster(self) -> bool:
        return any(command.typed.startswith("covey dev up") for command in self.commands)


def anchor_of(heading: str) -> str:
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def _steps_of(info: str, text: str) -> Iterator[Command | File]:
    language, _, rest = info.partition(" ")
    if rest.startswith("file="):
        yield File(rest.removeprefix("file="), text)
    elif language == "console" and rest:
        assert re.fullmatch(r"no-run: \S.+", rest), f"'{rest}' is not 'no-run: reason'"
    elif language == "console":
        first, *parts = _COMMAND.split(text)
        assert not first, f"a console block begins with '$ ', not with {first!r}"
        yield from map(Command, parts[::2], parts[1::2])


def read(page: str, text: str, tables: Mapping[str, Any]) -> list[Section]:
    """The sections of a page that have commands. Raises if a setting names something that the page lacks."""
    anchor, steps = "top", {"top": list[Command | File]()}
    for part in _PART.finditer(text):
        if part["heading"]:
            anchor = anchor_of(part["heading"])
            steps.setdefault(anchor, [])
        else:
            steps[anchor] += _steps_of(part["info"], re.sub(rf"(?m)^{part['indent']}", "", part["text"]))
    settings = {anchor: Settings(**table) for anchor, table in tables.items()}
    continued = {anchor for each in settings.values() for anchor in each.then}
    assert not (unknown := {*settings, *continued} - set(steps)), f"{page} has no section {unknown}"
    found = list[Section]()
    for anchor in (each for each in steps if each not in continued):
        own = settings.pop(anchor, Settings())
        copied = [File(name, (ROOT / source).read_text()) for name, source in own.copy.items()]
        run = [step for each in (anchor, *own.then) for step in steps[each]]
        section = Section(f"{page}--{anchor}", [*copied, *run], own)
        for start in (*own.before, *own.fails):
            assert any(each.typed.startswith(start) for each in section.commands), (
                f"{section.name} lacks `{start}`"
            )
        if section.commands:
            found.append(section)
        else:
            assert anchor not in tables, f"{section.name} has settings, but no commands"
    assert not settings, f"{page}: {set(settings)} go on from another section, and have its settings"
    return found


def pages() -> list[Path]:
    """The README has tests of its own."""
    return sorted((ROOT / "docs").rglob("*.md"))


def settings_of(page: Path) -> Path:
    return SETTINGS / f"{page.stem}.toml"


def sections() -> Iterator[Section]:
    for page in pages():
        file = settings_of(page)
        yield from read(page.stem, page.read_text(), tomllib.loads(file.read_text()) if file.exists() else {})

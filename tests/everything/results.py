"""The file of results: what has run on which commit, what is due, and the table of it."""

import hashlib
import re
import subprocess
from collections.abc import Iterable, Sequence
from pathlib import Path

import msgspec

FIGURES = ("docs/reference/performance.json", "docs/reference/performance.md")
_FIGURES_OF_README = re.compile(rb"^## Figures\n.*?(?=^## |\Z)", re.DOTALL | re.MULTILINE)


class Result(msgspec.Struct, frozen=True):
    """How a `piece` of a `part` ended: a test file, some seeds, or with no name the part's command as a whole.

    `code` is the same for commits that differ only in figures. A piece that is `due` was asked for again.
    """

    part: str
    piece: str
    commit: str
    code: str
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    seconds: float = 0.0
    due: bool = False

    @property
    def name(self) -> str:
        return f"{self.part} {self.piece}".strip()


class Results:
    """A line of JSON for each result. Nothing is rewritten, so a run can be killed at any time."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def all(self) -> list[Result]:
        lines = self.path.read_bytes().splitlines() if self.path.exists() else []
        return [msgspec.json.decode(line, type=Result) for line in lines]

    def latest(self) -> dict[tuple[str, str], Result]:
        return {(each.part, each.piece): each for each in self.all()}

    def add(self, result: Result) -> None:
        with self.path.open("ab") as file:
            file.write(msgspec.json.encode(result) + b"\n")

    def has_failed(self, part: str, piece: str, code: str) -> bool:
        return any(
            (each.part, each.piece, each.code) == (part, piece, code) and each.failed for each in self.all()
        )

    def is_due(self, part: str, piece: str, code: str) -> bool:
        """What has failed runs again only on other code, and what has passed only if somebody asks."""
        result = self.latest().get((part, piece))
        return result is None or result.due or (bool(result.failed) and result.code != code)


def _git(checkout: Path, *arguments: str) -> bytes:
    return subprocess.run(["git", *arguments], cwd=checkout, stdout=subprocess.PIPE, check=True).stdout


def identify(checkout: Path) -> tuple[str, str]:
    """Return the commit, and a digest of its files without the figures. Exits if the checkout has other changes."""
    others = [":!README.md", *(f":!{each}" for each in FIGURES)]
    readme, committed = (
        _FIGURES_OF_README.sub(b"", text)
        for text in ((checkout / "README.md").read_bytes(), _git(checkout, "show", "HEAD:README.md"))
    )
    changed = _git(checkout, "status", "--porcelain", "--", *others).decode()
    if changed or readme != committed:
        raise SystemExit(f"results belong to a commit; commit these changes first:\n{changed or 'README.md'}")
    digest = hashlib.sha256(_git(checkout, "ls-files", "--stage", "--", *others) + readme)
    return _git(checkout, "rev-parse", "--short=8", "HEAD").decode().strip(), digest.hexdigest()[:16]


def table(parts: Sequence[str], results: Iterable[Result], unfinished: Sequence[str]) -> list[str]:
    """A row for each part and commit, and one for each piece that has failed."""
    rows = ["| part | commit | pieces | passed | failed | skipped | minutes |", "|---" * 7 + "|"]
    results = [each for each in results if not each.due]
    for part in parts:
        own = [each for each in results if each.part == part and (each.piece or each.passed or each.failed)]
        for commit in dict.fromkeys(each.commit for each in own):
            rows.append(_row(part, [each for each in own if each.commit == commit]))
        rows += (_row(f"**{each.name}**", [each]) for each in own if each.failed and each.piece)
        if part in unfinished:
            rows.append(f"| {part} | {'not finished' if own else 'not run'} | | | | | |")
    return rows


def _row(name: str, results: Sequence[Result]) -> str:
    counts = (sum(getattr(each, field) for each in results) for field in ("passed", "failed", "skipped"))
    minutes = sum(each.seconds for each in results) / 60
    return (
        f"| {name} | {results[0].commit} | {len(results)} | {' | '.join(map(str, counts))} | {minutes:.0f} |"
    )

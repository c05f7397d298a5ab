"""Compares the journal with the collected tests: the state of each file, the tables, and the verdict."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from tests.everything.journal import Cause, Entry, Result, digest

PASSED, FAILED, NOT_RUN, NEEDS_CAUSE, REMOVED = "passed", "FAILED", "not run", "NEEDS A CAUSE", "removed"

Collected = Mapping[str, Mapping[str, Sequence[str]]]
"""The ids of tests, by part and file."""


@dataclass
class File:
    """A test file in one part."""

    part: str
    name: str
    tests: Sequence[str] = ()
    last: Result | None = None
    failed_on: set[str] = field(default_factory=set)  # the code of failures with neither a fix nor a cause
    is_flaky: bool = False  # it has passed on such code
    causes: list[str] = field(default_factory=list)

    def add_result(self, result: Result) -> None:
        self.last = result
        if result.failure:
            self.failed_on.add(result.code)
        else:
            self.is_flaky |= result.code in self.failed_on
            self.failed_on.clear()

    def add_cause(self, text: str) -> None:
        if self.is_unexplained:
            self.causes.append(text)
            self.failed_on, self.is_flaky = set(), False

    @property
    def is_unexplained(self) -> bool:
        return self.is_flaky or bool(self.failed_on)

    @property
    def state(self) -> str:
        if not self.tests:  # deleting or renaming a file must not hide its failure
            return NEEDS_CAUSE if self.is_unexplained else REMOVED
        if self.last and self.last.failure:
            return FAILED
        if not self.last or self.last.tests != digest(self.tests):
            return NOT_RUN
        return NEEDS_CAUSE if self.is_flaky else PASSED


def files_of(collected: Collected, entries: Iterable[Entry]) -> list[File]:
    files = {
        (part, name): File(part, name, ids) for part in collected for name, ids in collected[part].items()
    }
    for entry in entries:
        if isinstance(entry, Result):
            files.setdefault((entry.part, entry.file), File(entry.part, entry.file)).add_result(entry)
        elif isinstance(entry, Cause):
            for file in (each for each in files.values() if each.name == entry.file):
                file.add_cause(entry.text)
    return [file for file in files.values() if file.state != REMOVED]


def problems(files: Sequence[File]) -> list[str]:
    """Why the run has not passed; empty if it has."""
    found = list[str]()
    for file in files:
        if file.last and file.state == FAILED:
            found.append(f"FAILED in {file.part}: {file.last.failure}; see {file.last.log}")
        elif file.state == NEEDS_CAUSE:
            why = "passed on the same code" if file.is_flaky else "was removed"
            found.append(f"{file.name} failed and then {why}. Record why: add FILE={file.name} CAUSE='...'")
    if left := sum(file.state == NOT_RUN for file in files):
        found.append(f"{left} of {len(files)} files have not run.")
    untested = {file.part for file in files} - {file.part for file in files if file.last and file.last.passed}
    return found or [f"All tests of {part} were skipped." for part in sorted(untested)]


def table_of_parts(files: Sequence[File]) -> str:
    rows = []
    for part in dict.fromkeys(file.part for file in files):
        own = [file for file in files if file.part == part]
        states = [file.state for file in own]
        worst = next(each for each in (FAILED, NEEDS_CAUSE, NOT_RUN, PASSED) if each in states)
        result = "unfinished" if worst == NOT_RUN else worst
        rows.append((part, result, f"{states.count(PASSED)} of {len(own)}", *_figures(own)))
    return _table(("part", "result", "files passed", *_FIGURES), rows)


def table_of_files(files: Sequence[File]) -> str:
    rows = [(each.part, each.name, each.state, *_figures([each]), "; ".join(each.causes)) for each in files]
    return _table(("part", "file", "result", *_FIGURES, "causes of failures"), rows)


_FIGURES = ("tests passed", "skipped", "seconds", "CPU seconds", "commits")


def _figures(files: Sequence[File]) -> list[str]:
    results = [file.last for file in files if file.last and file.state != NOT_RUN]
    names = ("passed", "skipped", "seconds", "cpu_seconds")
    sums = [f"{sum(getattr(each, name) for each in results):.0f}" for name in names]
    if not any(each.cpu_seconds for each in results):  # only pytest measures it
        sums[-1] = ""
    return [*sums, " ".join(dict.fromkeys(each.commit for each in results))]


def _table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (header, ["---"] * len(header), *rows))

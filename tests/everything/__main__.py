"""Runs every kind of test in turn, goes on where an earlier run has stopped, and prints a table.

python -m tests.everything [PART...] [--again PATTERN]... [--table] [--results FILE]
"""

import argparse
import os
import re
import subprocess
import sys
import time
from collections import Counter
from fnmatch import fnmatchcase
from pathlib import Path

from msgspec.structs import replace

from tests.everything import by_file
from tests.everything.results import Result, Results, identify, table

PARTS = ("test", "newest", "sim", "fuzz", "clients", "campaign", "vm", "soak", "bench")
BY_FILE = ("fuzz", "clients", "campaign", "vm")  # the figures of `bench` must be from one run
SEEDS, SEEDS_IN_A_PIECE = 3000, 500
_CLOSING_LINE = re.compile(r"^=+ .* in [\d.]+s.* =+$", re.MULTILINE)
_SEEDS_PASSED = re.compile(r"^(\d+) of (\d+) seeds from \d+ on passed", re.MULTILINE)


class Run:
    """The targets of the Makefile in `checkout`, with their results."""

    def __init__(self, checkout: Path, results: Results) -> None:
        self._checkout, self._results = checkout, results
        self._commit, self._code = identify(checkout)

    def ask_again(self, pattern: str) -> None:
        """Make due what a mend can touch."""
        found = [each for each in self._latest() if fnmatchcase(each.name, pattern) or each.part == pattern]
        if not found:
            raise SystemExit(
                f"no result matches {pattern!r}; write a part, or 'campaign tests/e2e/test_route_*'"
            )
        if failed := [
            each.name for each in found if self._results.has_failed(each.part, each.piece, self._code)
        ]:
            raise SystemExit(f"{', '.join(failed)} failed on this code; mend that, and commit")
        for each in found:
            self._results.add(replace(each, due=True))

    def due(self, part: str) -> list[str]:
        """List the pieces of a part that are still to run. Of test files, only those that have run before are known."""
        pieces = self._seeds() if part == "sim" else [""]
        pieces += [each.piece for each in self._latest() if each.part == part and part in BY_FILE]
        return [piece for piece in dict.fromkeys(pieces) if self._results.is_due(part, piece, self._code)]

    def _latest(self) -> list[Result]:
        """The newest results, without those of test files that are gone."""
        latest = self._results.latest().values()
        return [each for each in latest if each.part not in BY_FILE or (self._checkout / each.piece).exists()]

    def run(self, part: str) -> None:
        """Run what is due of a part."""
        if part in BY_FILE:
            if self.due(part) or self._results.latest()[part, ""].code != self._code:  # it may have new files
                self._run_by_file(part)
            return
        for piece in self.due(part):
            seeds = (
                {"COVEY_SIM_FIRST": piece.split()[1], "COVEY_SIM_RUNS": str(SEEDS_IN_A_PIECE)}
                if piece
                else {}
            )
            began_s = time.monotonic()
            is_ok, output = self._make(part, seeds)
            counts = _counts(output)
            counts["failed"] = max(counts["failed"], int(not is_ok))
            self._results.add(
                replace(self._blank(part), piece=piece, seconds=time.monotonic() - began_s, **counts)
            )

    def _run_by_file(self, part: str) -> None:
        """A failure ends the target. It is started again for the files that it has not reached."""
        while True:
            before = len(self._results.all())
            is_ok, _ = self._make(part, by_file.environment(self._results, self._blank(part)))
            if is_ok or not any(each.failed for each in self._results.all()[before:]):
                break
        self._results.add(replace(self._blank(part), failed=int(not is_ok)))

    def _seeds(self) -> list[str]:
        """Seeds that nobody has run: they follow from the commit with which the file was begun."""
        commit = next((each.commit for each in self._results.all()), self._commit)
        first = int(commit[:6], 16) * 10_000 + 1_000_000
        starts = range(first, first + SEEDS, SEEDS_IN_A_PIECE)
        return [f"seeds {start} to {start + SEEDS_IN_A_PIECE - 1}" for start in starts]

    def _blank(self, part: str) -> Result:
        return Result(part, "", self._commit, self._code)

    def _make(self, part: str, variables: dict[str, str]) -> tuple[bool, str]:
        if identify(self._checkout)[1] != self._code:
            raise SystemExit("the checkout has changed during the run; start it again")
        log = self._results.path.with_name(f"{part}-{self._commit}.log")
        print(
            f"{time.strftime('%H:%M')} make {part}, at a load of {os.getloadavg()[0]:.1f}: {log}", flush=True
        )
        with log.open("ab+") as file:
            start = file.tell()
            done = subprocess.run(
                ["make", *(["--assume-old=newest"] if part == "campaign" else []), part],
                cwd=self._checkout,
                env=os.environ | variables,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                check=False,
            )
            file.seek(start)
            return done.returncode == 0, file.read().decode(errors="replace")

    def report(self) -> int:
        """Print the table. The exit code is 0 only if all has run and passed."""
        results = self._latest()
        unfinished = [part for part in PARTS if self.due(part)]
        print(*table(PARTS, results, unfinished), sep="\n")
        if older := {each.commit for each in results if each.code != self._code and not each.due}:
            print(
                f"\nThe code has changed since {', '.join(sorted(older))}: use --again for what that can touch."
            )
        return int(bool(unfinished) or any(each.failed for each in results))


def _counts(output: str) -> Counter[str]:
    """Add up the closing lines of pytest and of the simulation. `make test` prints its own twice."""
    counts = Counter[str]()
    for line in set(_CLOSING_LINE.findall(output)):
        for number, outcome in re.findall(r"(\d+) (passed|failed|skipped|error)", line):
            counts["failed" if outcome == "error" else outcome] += int(number)
    for passed, all in _SEEDS_PASSED.findall(output):
        counts.update(passed=int(passed), failed=int(all) - int(passed))
    return counts


def main() -> int:
    parser = argparse.ArgumentParser(
        description="Run every kind of test, and go on where the last run stopped."
    )
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"only these, of: {', '.join(PARTS)}")
    parser.add_argument(
        "--again", action="append", default=[], metavar="PATTERN", help="a part, or 'PART FILE*'"
    )
    parser.add_argument("--table", action="store_true", help="run nothing")
    parser.add_argument(
        "--results", type=Path, default=Path("build/everything/results.jsonl"), metavar="FILE"
    )
    asked = parser.parse_args()
    if unknown := set(asked.parts) - set(PARTS):
        parser.error(f"{', '.join(sorted(unknown))}: no such part; there are {', '.join(PARTS)}")
    asked.results.parent.mkdir(parents=True, exist_ok=True)
    run = Run(Path.cwd(), Results(asked.results.resolve()))
    for pattern in asked.again:
        run.ask_again(pattern)
    try:
        for part in () if asked.table else asked.parts or PARTS:
            run.run(part)
    except KeyboardInterrupt:
        print("\ninterrupted; the same command goes on")
    return run.report()


if __name__ == "__main__":
    sys.exit(main())

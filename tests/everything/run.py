"""Runs the parts on one commit, and says whether all have passed."""

import os
import subprocess
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.everything.parts import Lane, Part, Stage, parts_of
from tests.everything.results import Result, count_outcomes, table

# These have run before the first part. Parts that run side by side must not install at the same time.
_MADE_ALREADY = ("setup", "python", "client-programs", "fuzzer")
# Only a part's own variables choose its tests and their lengths, not those of whoever starts the run.
_NOT_INHERITED = (
    "COVEY_E2E_",
    "COVEY_FAULTS_",
    "COVEY_FUZZ_",
    "COVEY_SIM_",
    "COVEY_SOAK_",
    "PYTEST_",
    "COVEY_SAVE_",
    "MAKEFLAGS",
)


class Run:
    """A run in `checkout`, with a log for each part in `folder`. Exits if the checkout has changes."""

    def __init__(self, checkout: Path, folder: Path) -> None:
        self._checkout, self._folder = checkout, folder
        self._commit = self._head()
        self._results = dict[str, Result]()
        self._is_interrupted = False
        if changes := self._changes():
            raise SystemExit(f"results belong to a commit; commit these changes first:\n{changes}")

    def run(self, stages: Sequence[Stage]) -> bool:
        """Run all parts, also after one has failed, and print the table. Return whether all have passed."""
        self._folder.mkdir(parents=True, exist_ok=True)
        for earlier in self._folder.glob("*.log"):
            earlier.unlink()
        began_s, parts = time.monotonic(), parts_of(stages)
        for stage in stages:
            self._run_stage(stage)
        lacking = [
            part.target
            for part in parts
            if part.target not in self._results or not self._results[part.target].has_passed
        ]
        verdict = f"Not passed: {', '.join(lacking)}." if lacking else "All passed."
        if changes := self._changes():
            verdict = f"The results do not count, as the checkout has changed during the run:\n{changes}"
        minutes = (time.monotonic() - began_s) / 60
        report = f"{table(parts, self._results)}\n\nCommit {self._commit}, {minutes:.0f} minutes. {verdict}\n"
        (self._folder / "table.md").write_text(report)
        print(f"\n{report}", end="")
        return not lacking and not changes

    def _run_stage(self, stage: Stage) -> None:
        with ThreadPoolExecutor(len(stage)) as pool:
            try:
                list(pool.map(self._run_lane, stage))
            except KeyboardInterrupt:  # the parts have got Ctrl-C too, and remove their clusters
                self._is_interrupted = True

    def _run_lane(self, lane: Lane) -> None:
        for part in lane:
            if self._is_interrupted or self._changes():
                return
            log = self._folder / f"{part.target}.log"
            _say(f"{part.command} >{log}")
            result = self._make(part, log)
            if not self._is_interrupted:
                self._results[part.target] = result
                _say(f"{part.target} {result.verdict} after {result.seconds / 60:.1f} minutes")

    def _make(self, part: Part, log: Path) -> Result:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(_NOT_INHERITED)}
        priority = ("nice", "-n", "19") if part.is_background else ()
        began_s = time.monotonic()
        with log.open("wb") as file:
            done = subprocess.run(
                [
                    *priority,
                    "make",
                    "--no-print-directory",
                    *(f"--assume-old={each}" for each in _MADE_ALREADY),
                    part.target,
                ],
                cwd=self._checkout,
                env=inherited | {name: str(value) for name, value in part.variables.items()},
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                check=False,
            )
        counts = count_outcomes(log.read_text(errors="replace"))
        return Result(done.returncode, counts, time.monotonic() - began_s)

    def _changes(self) -> str:
        """How the checkout differs from the commit with which the run began."""
        head = self._head()
        return self._git("status", "--porcelain") if head == self._commit else f"it is at commit {head} now"

    def _head(self) -> str:
        return self._git("rev-parse", "--short=8", "HEAD")

    def _git(self, *arguments: str) -> str:
        return subprocess.check_output(["git", *arguments], cwd=self._checkout, text=True).rstrip()


def _say(text: str) -> None:
    """Print a line in one write, as lanes print at the same time."""
    print(f"{time.strftime('%H:%M')} {text}\n", end="", flush=True)

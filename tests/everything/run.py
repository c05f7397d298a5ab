"""Collects the tests of a plan, hands the files that have not passed to workers, and records their results."""

import itertools
import os
import shlex
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from msgspec.structs import replace

from tests.everything import checkout, journal, processes, recorder, results
from tests.everything.batches import Batch, batches_of
from tests.everything.journal import Result
from tests.everything.parts import ALONE, BACKGROUND, Part, Plan
from tests.everything.recorder import Progress
from tests.everything.results import FAILED, NOT_RUN, File

# Only the plan chooses tests and their lengths, not the variables of whoever starts the run.
_NOT_INHERITED = (
    *(f"COVEY_{each}_" for each in ("E2E", "FAULTS", "FUZZ", "SIM", "SOAK", "MONTH", "SAVE")),
    *("PYTEST_ADDOPTS", "MAKEFLAGS"),
)


class Run:
    """One call, in the current directory. With a `commit`, passes count only while the checkout is at it."""

    def __init__(
        self, plan: Plan, seed: int, journal_file: Path, folder: Path, lock: int, commit: str
    ) -> None:
        self._plan, self._seed, self._journal, self._folder, self._lock = (
            plan,
            seed,
            journal_file,
            folder,
            lock,
        )
        self._commit, self._code = commit, checkout.code() if commit else ""
        self._numbers = itertools.count(1 + len(list(folder.glob("*.log"))))
        self._waiting = list[Batch]()
        self._taking = threading.Lock()
        self.stop = threading.Event()
        self.changes = ""

    def run(self, deadline_s: float) -> list[File]:
        """Start batches until the deadline (monotonic), also after failures. Return the state of all files."""
        _say(f"collecting tests; the seed is {self._seed}, and the journal {self._journal}")
        collected = {part.name: self._collect(part) for part in self._plan.parts}
        files = results.files_of(collected, journal.read(self._journal))
        due = [each for each in files if each.state in (NOT_RUN, FAILED)]
        _say(f"{len(due)} of {len(files)} files are left")
        # What has failed on this code comes last, or it could use up the time of every call.
        for is_repeat in (False, True):
            chosen = [each for each in due if (self._code in each.failed_on) == is_repeat]
            for part in self._plan.parts:
                self._waiting += batches_of(part, [each.name for each in chosen if each.part == part.name])
            for workers in (self._plan.workers, [[ALONE]]):
                with ThreadPoolExecutor(len(workers)) as pool:
                    list(pool.map(lambda queues: self._work(queues, deadline_s), workers))
        return results.files_of(collected, journal.read(self._journal))

    def _collect(self, part: Part) -> dict[str, list[str]]:
        if not part.paths:
            return {part.name: [part.name]}
        (log := self._folder / f"{part.name}.collected").unlink(missing_ok=True)
        batch = Batch(part, part.queue, [f"tests/{each}" for each in part.paths])
        exit_code, progress = self._execute(batch, log, "--collect-only", "-qq")
        if self.stop.is_set():
            raise SystemExit("interrupted")
        if exit_code:
            raise SystemExit(f"{log.read_text()[-3000:]}\ncannot collect the tests of {part.name}; see {log}")
        return progress.collected

    def _work(self, queues: Sequence[str], deadline_s: float) -> None:
        while time.monotonic() < deadline_s and not self.stop.is_set() and self._is_unchanged():
            with self._taking:
                batch = next((each for name in queues for each in self._waiting if each.queue == name), None)
                if batch is None:
                    return
                self._waiting.remove(batch)
            self._run_batch(batch)

    def _run_batch(self, batch: Batch) -> None:
        log = self._folder / f"{next(self._numbers):03}-{batch.part.name}.log"
        _say(f"{log}: {batch.files[0]}" + (f" and {len(batch.files) - 1} more" if batch.files[1:] else ""))
        began_s = time.monotonic()
        exit_code, progress = self._execute(batch, log)
        if self.stop.is_set() or not self._is_unchanged():
            return
        seconds = round(time.monotonic() - began_s)
        found = _results(batch, exit_code, progress, seconds)
        journal.append(self._journal, *found)
        failures = ", ".join(each.failure for each in found if each.failure)
        _say(f"{log}: {f'FAILED {failures}' if failures else 'passed'} after {seconds} s")

    def _execute(self, batch: Batch, log: Path, *options: str) -> tuple[int, Progress]:
        part, state = batch.part, log.with_suffix(".json").absolute()
        blank = Result(part.name, "", self._commit, self._code, str(log))
        Progress(str(self._journal.absolute()), batch.queue, blank).save(state)
        long = {"COVEY_E2E_LONG": "1", "COVEY_E2E_SEED": str(self._seed)} if part.is_long else {}
        variables = {**self._plan.variables, **long}
        argv = [*part.command, *(("-m", part.marks, *part.options, *batch.files) if part.paths else ())]
        log.write_text(shlex.join([*map("=".join, variables.items()), *argv]) + "\n")  # to repeat it by hand
        if part.paths:
            argv += ["-p", recorder.__name__, f"--batch={state}", *options]
        if batch.queue == BACKGROUND:
            argv.insert(0, "nice")
        if "--collect-only" in options:
            variables["PYTHONDONTWRITEBYTECODE"] = ""  # compile the tests once, not in each batch
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(_NOT_INHERITED)}
        exit_code, of_clusters = processes.run(argv, inherited | variables, log, self._lock, self.stop)
        progress = recorder.load(state)
        state.unlink()
        for each in progress.results.values():
            each.seconds = round(each.seconds, 1)
            each.cpu_seconds = round(each.cpu_seconds + of_clusters[each.file], 1)
        return exit_code, progress

    def _is_unchanged(self) -> bool:
        if self._commit and (changes := checkout.changes(self._commit)):
            self.changes = changes
            self.stop.set()
        return not self.changes


def _results(batch: Batch, exit_code: int, progress: Progress, seconds: int) -> list[Result]:
    """Passes count only if the process has ended in order: any file may have caused a failure of the last checks."""
    failed = [each for each in progress.results.values() if each.failure]
    last = replace(progress.blank, file=progress.current or batch.files[0], seconds=seconds)
    if exit_code != (1 if failed else 0):
        return [replace(last, failure=f"{last.file} (exit code {exit_code})")]
    if not batch.part.paths:
        return [replace(last, tests=journal.digest(batch.files), passed=1)]
    return list(progress.results.values()) if progress.is_torn_down else failed


def _say(text: str) -> None:
    """Print a line in one write, as workers print at the same time."""
    print(f"{time.strftime('%H:%M')} {text}\n", end="", flush=True)

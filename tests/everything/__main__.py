"""Runs the long tests, and prints a table of the results. `everything` and `vm` resume from their journals."""

import argparse
import fcntl
import math
import os
import secrets
import signal
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from covey.io.waiting import Poll
from covey.version import RELEASE
from tests.everything import checkout, journal, parts, processes, results
from tests.everything.journal import Cause, Seed
from tests.everything.run import Run
from tests.support.runs.sharing import save_seconds

PLANS = {plan.__name__: plan for plan in (parts.everything, parts.vm, parts.campaign, parts.nightly)}
_RESUMED = ("everything", "vm")
_SEED_MAX = 1_000_000_000  # libFuzzer takes 32 bits, and 0 to mean none
_LOCK_WAIT_S = 60  # the batches of a killed run may still be removing their clusters


def main(plans: Mapping[str, Callable[[int], parts.Plan]] = PLANS) -> int:
    given = _arguments(list(plans))
    deadline_s = time.monotonic() + 60 * given.minutes
    (folder := Path("build/runs", given.plan)).mkdir(parents=True, exist_ok=True)
    lock = _lock(folder)
    if given.plan in _RESUMED:
        file, commit = (
            checkout.JOURNALS / f"{given.plan}-{RELEASE.partition('.dev')[0]}.jsonl",
            checkout.commit(),
        )
        if changes := checkout.changes(commit):
            raise SystemExit(f"results belong to a commit; commit these changes first:\n{changes}")
    else:
        file, commit = folder / "journal.jsonl", ""
        file.unlink(missing_ok=True)
    if given.cause:
        if given.file not in {each.name for each in results.files_of({}, journal.read(file))}:
            raise SystemExit(f"FILE={given.file} has no failure without a cause in {file}")
        journal.append(file, Cause(given.file, given.cause))
    seed = _seed(file, folder)
    run = Run(plans[given.plan](seed), seed, file, folder, lock, commit)
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: run.stop.set())
    processes.remove_leftovers(folder)
    files = run.run(deadline_s)
    processes.remove_leftovers(folder)
    problems = results.problems(files)
    if run.changes:
        problems.append(f"Stopped, because the checkout has changed during the run:\n{run.changes}")
    _report(files, problems, folder / "table.md")
    if commit:
        print(f"This is commit {commit}. The next call resumes; to start over, delete {file}.")
    return 1 if problems else 0


def _arguments(plans: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests.everything", description=__doc__)
    parser.add_argument("plan", choices=plans)
    parser.add_argument("--minutes", type=float, default=math.inf, help="start no batch after this time")
    parser.add_argument("--file", help="a test file that has failed")
    parser.add_argument("--cause", type=str.strip, help="why it has failed")
    given = parser.parse_args()
    if not given.minutes >= 0:
        parser.error(f"MINUTES must be 0 or more, not {given.minutes:g}")
    if bool(given.file) != bool(given.cause):
        parser.error("give both FILE and CAUSE")
    return given


def _lock(folder: Path) -> int:
    lock, poll = os.open(folder, os.O_RDONLY), Poll(0.1, _LOCK_WAIT_S)
    while True:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if not poll.again_blocking():
                raise SystemExit(f"another run is using {folder}; wait for it, or stop it") from None
        else:
            return lock


def _seed(file: Path, folder: Path) -> int:
    """Return the journal's seed. Without one, begin a new run."""
    for entry in journal.read(file):
        if isinstance(entry, Seed):
            return entry.seed
    for earlier in folder.glob("*.log"):
        earlier.unlink()
    seed = int(os.environ.get("COVEY_E2E_SEED") or 1 + secrets.randbelow(_SEED_MAX))
    file.parent.mkdir(parents=True, exist_ok=True)
    journal.append(file, Seed(seed))
    return seed


def _report(files: Sequence[results.File], problems: Sequence[str], table: Path) -> None:
    summary = "\n".join((results.table_of_parts(files), "", *(problems or ["All passed."])))
    table.write_text(f"{summary}\n\n{results.table_of_files(files)}\n")
    print(f"\n{summary}\n{table} has a row for each file.")
    long = [each for each in files if each.part in ("alone", "campaign", "hosts", "apps", "clients")]
    if long and not problems:
        save_seconds("campaign", dict(sorted((each.name, each.last.seconds) for each in long if each.last)))


if __name__ == "__main__":
    sys.exit(main())

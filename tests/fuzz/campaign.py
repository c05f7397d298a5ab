"""Runs the fuzzer of a target in a process of its own, and fails with what it has found."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[2]
SECONDS = int(os.environ.get("COVEY_FUZZ_SECONDS", "600"))
TIMEOUT_S = 2 * SECONDS + 300


def folder_of(name: str) -> Path:
    """Has the `corpus` of a target, from which the next run goes on, and the inputs of faults."""
    return ROOT / "build" / "fuzz" / name


def fuzz(name: str) -> None:
    """Search for crashes and hangs by coverage, and then, for a fifth of that time, for cost that grows too fast."""
    for step, seconds in (("coverage", SECONDS), ("growth", SECONDS // 5 + 1)):
        done = subprocess.run(
            [sys.executable, "-m", "tests.fuzz", name, step, str(seconds)],
            cwd=ROOT,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="backslashreplace",
            timeout=seconds + 140,
            check=False,
        )
        results = [line for line in done.stdout.splitlines() if "\tDONE " in line or line.startswith("Done ")]
        assert done.returncode == 0, done.stdout[-6000:]
        assert results, done.stdout[-6000:]
        print(*(f"\n{name}, {step}: {line}" for line in results))

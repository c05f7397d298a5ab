"""What the `covey` command itself costs: its CPU time, nearly all of which goes into imports."""

import os
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.bench.figures import QUICK, Benchmark
from tests.support.fake_cluster import FakeCluster
from tests.support.leftovers import prefix

RUNS = 1 if QUICK else 5
COMMANDS = ("--version", "service ls", "node ls")


def cpu_ms(arguments: list[str], host: str) -> float:
    """Run Python with arguments; return the CPU time that it took."""
    program = [sys.executable, *arguments]
    nowhere = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
    pid = os.posix_spawn(program[0], program, {**os.environ, "COVEY_HOST": host}, file_actions=nowhere)
    _, status, used = os.wait4(pid, 0)
    assert status == 0, arguments
    return (used.ru_utime + used.ru_stime) * 1000


def test_commands(table: Benchmark) -> None:
    table.workload = (
        "The command's own process, with a manager that has no services. Imports take most of the time."
    )
    runs = {"Python alone": ["-c", "pass"]} | {
        f"`covey {words}`": ["-m", "covey.cli", *words.split()] for words in COMMANDS
    }
    with TemporaryDirectory(prefix=f"{prefix()}-speed-") as folder, FakeCluster(Path(folder)) as cluster:
        for _ in range(RUNS):
            for row, arguments in runs.items():
                table.add(row, "CPU time", "ms", cpu_ms(arguments, cluster.host))

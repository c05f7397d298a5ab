"""What the `covey` command itself costs: its CPU time, nearly all of which goes into imports."""

from pathlib import Path
from tempfile import TemporaryDirectory

from tests.bench.figures import QUICK, Benchmark
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.bench_workloads import python_cpu_ms
from tests.support.runs.leftovers import prefix

RUNS = 1 if QUICK else 9
COMMANDS = ("--version", "service ls", "node ls", "service ps web", "ps")

_LIBRARIES = """
import asyncio, click, dataclasses, grpc.aio, msgspec, pathlib
from google.protobuf import descriptor_pool
from google.protobuf.internal import builder
"""
# The command avoids garbage collections, so the floor does, too. Otherwise it would flatter the command.
_WITHOUT_COLLECTIONS = f"import gc; gc.disable(){_LIBRARIES}gc.freeze()"
FLOOR = "the floor: the same without garbage collection"


def _covey(words: str) -> list[str]:
    return ["-m", "cli", *words.split()]


def test_commands(table: Benchmark) -> None:
    table.workload = (
        "The command's own process, with a manager that has two nodes and a service of three tasks. The floor only "
        "imports the libraries that a call needs: it reads no arguments, and calls nobody."
    )
    runs = {
        "Python alone": ["-c", "pass"],
        "Python with click, msgspec, protobuf and gRPC": ["-c", _LIBRARIES],
        FLOOR: ["-c", _WITHOUT_COLLECTIONS],
    }
    runs |= {f"`covey {words}`": _covey(words) for words in COMMANDS}
    with TemporaryDirectory(prefix=f"{prefix()}-speed-") as folder, FakeCluster(Path(folder)) as cluster:
        python_cpu_ms(
            _covey("service create --detach --name web --replicas 3 --publish 80 nginx"), cluster.host
        )
        for _ in range(RUNS):
            used_ms = {row: python_cpu_ms(arguments, cluster.host) for row, arguments in runs.items()}
            for row, each_ms in used_ms.items():
                table.add(row, "CPU time", "ms", each_ms)
                table.add(row, "times the floor", "", each_ms / used_ms[FLOOR])

"""The parts of `make everything`, `campaign`, `nightly` and `vm`, and which of them run side by side."""

import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

SHARED = "shared"
SERIAL = "serial"  # one worker: these tests build or download what they share on first use
BACKGROUND = "background"  # at a low priority
ALONE = "alone"  # one batch at a time, after all other queues

_FOLDERS = ("shape", "unit", "properties", "scenarios", "sim", "integration", "e2e")
_PROGRAMS = ("hosts", "apps", "clients")
_NOT_NIGHTLY = "not faults and not overload and not nightly"
_LONG = f"(campaign or longer or hypothesis) and {_NOT_NIGHTLY}"
_SIM_SEEDS_MAX = 10_000  # so that no two seeds of a run share a seed of the simulation


@dataclass(frozen=True)
class Part:
    """The tests in `paths` (below tests/) that `marks` selects. Without paths, `command` counts as one test."""

    name: str
    paths: Sequence[str] = ()
    marks: str = ""
    queue: str = SHARED
    command: Sequence[str] = (sys.executable, "-m", "pytest")
    options: Sequence[str] = ()
    is_long: bool = True
    is_one_batch: bool = False


@dataclass(frozen=True)
class Plan:
    """`workers` has the queues from which each worker takes batches, in order of preference."""

    parts: Sequence[Part]
    workers: Sequence[Sequence[str]] = (
        (SERIAL, SHARED, BACKGROUND),
        (SHARED, BACKGROUND),
        (SHARED, BACKGROUND),
        (BACKGROUND,),
    )
    variables: Mapping[str, str] = field(default_factory=dict)


_CAMPAIGN = Part("campaign", _FOLDERS, f"{_LONG} and not alone")


def campaign(_seed: int) -> Plan:
    return Plan([_CAMPAIGN, Part("alone", ["e2e"], f"{_LONG} and alone", ALONE)])


def everything(_seed: int) -> Plan:
    """Every fixed case. `test` comes late: CI runs it on each commit, so a failure is more likely in the others."""
    oldest = ["tests/oldest_python.sh"]
    return Plan(
        [
            *(Part(name, [name], f"{_NOT_NIGHTLY} and not alone", SERIAL) for name in _PROGRAMS),
            _CAMPAIGN,
            Part("oldest", _FOLDERS[:-1], "not root and not programs", command=oldest, is_long=False),
            Part(
                "oldest-root", ["integration/runtime/test_stored_volumes.py"], command=oldest, is_long=False
            ),
            Part("test", _FOLDERS, "not alone", is_long=False),
            Part("gates", command=["tests/gates.sh"], queue=BACKGROUND),
            Part("alone", ["e2e", *_PROGRAMS], f"{_NOT_NIGHTLY} and alone", ALONE),
        ]
    )


def nightly(seed: int) -> Plan:
    """The random searches, the downloads, and what fills the processors."""
    return Plan(
        [
            Part("faults", ["e2e"], "faults", SERIAL, options=["-s"]),
            Part("nightly", [*_FOLDERS, *_PROGRAMS], "nightly", SERIAL),
            Part("fuzz", ["fuzz"], options=["-s"]),
            Part("sim", command=["make", "--assume-old=python", "sim"], queue=BACKGROUND),
            Part("overload", ["e2e"], "overload", ALONE, options=["-s"]),
            Part("soak", ["soak"], queue=ALONE, options=["-s"]),
            Part("month", ["month"], queue=ALONE, options=["-s"]),
        ],
        workers=[[SERIAL], [SHARED], [BACKGROUND]],
        variables={"COVEY_SIM_FIRST": str(seed * _SIM_SEEDS_MAX), "COVEY_SIM_RUNS": "3000"},
    )


def vm(_seed: int) -> Plan:
    """Each group is one process of pytest, and so boots a fresh guest. It stops at its first failure."""
    # A killed run leaves its guest running.
    command = ("sh", "-c", 'tests/vm/vm.sh down && exec "$0" -m pytest -xs "$@"', sys.executable)

    def group(name: str, path: str, *options: str) -> Part:
        return Part(name, [path], "", ALONE, command, options, is_long=False, is_one_batch=True)

    own = {name: f"vm/test_{name}.py" for name in ("host", "arm64")}
    others = group("features", "vm", *(f"--ignore=tests/{path}" for path in own.values()))
    return Plan([others, *(group(name, path) for name, path in own.items())])

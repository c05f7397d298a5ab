"""Runs the simulation from the command line.

python -m tests.sim SEED [PROFILE] [--trace [SERVICE]]    # one run, optionally with its last events
python -m tests.sim --many COUNT [FIRST] [PROFILE]        # many seeds, on all cores

The profile decides what a run is about. Without one, the last digit of the seed chooses among those before `operator`.

* `raft`, `elections`, `members`: managers and clients only: faults; leaders that crash soon after their election;
  managers that are added and removed.
* `slow`: managers on far and thin links, with syncs of up to 6 s. A healthy majority must end up with a leader that
  stays (`stable_leader.py`). It takes every other seed of `raft`.
* `cluster`: agents, services and planners too, while managers fail.
* `rollout`: services are updated, rolled back, stopped and scaled, with images that crash or never become healthy,
  while nodes lose power and return.
* `drain`: nodes are drained, activated, paused and labelled, while links between managers and agents are cut.
* `jobs`: jobs of both kinds run, fail and start again while leaders fail.
* `secrets`: secrets are created, updated, revoked and removed while services use them, and leaders and nodes fail.
* `data`: services with volumes are updated, scaled, removed and created again, while nodes fail, are cut off and
  drained.
* `automatic`: services scale themselves, try canaries, run on schedules and are rebalanced, while leaders and nodes
  fail.
* `networks`: services and their networks are removed and created again, while nodes are cut off and leaders fail.
* `operator`, `files`, `copies`: see the packages `operations`, `files` and `copies`.
* `releases`: the same operator only deploys, breaks, fixes and rolls back a stack, while leaders change every few
  seconds.
* `standbys`: clients write, and somebody switches to standbys, planned and after losses, while nodes, links and leaders
  fail. The invariants are in `tests/sim/standbys/rows.py`.
* `containers`: clients start, stop and prune single containers concurrently, and the cluster is restored.

A plan is judged by the state that it has read, not by what was committed while it was in flight (`tests/sim/plans.py`).

Except for the first two items, agents are the real state machines on a simulated host (`tests/sim/host.py`). The name of
an image says how its container behaves. A host's volumes are in `tests/fakes/fake_volume_disk.py`;
`tests/sim/agent_volumes.py` marks, stamps, scans and reports them by the product's rules. An error that begins with a
number, such as `(3)`, names an invariant of volumes in `tests/sim/volume_invariants.py`.

After a failure:

1. Repeat it with the printed command, on the commit that failed.
2. Read the error. The file that raises an `InvariantViolation` begins with its invariants. `NotLinearizable` means that
   no single copy of the data could have given these answers. Other assertions are those of `raft_invariants.py` and
   `manager/leader/invariants.py`. In `copies`, a letter such as `(a)` names an invariant of `copies/writes.py`; its
   operator takes commands out of Covey's texts, so a new wording may need a change in `copies/texts.py`.
3. Decide whether the simulation is wrong. `manager.py` must do what `manager/raft/loop/raft_loop.py` and
   `manager/store/store.py` do, and `faults.py` must make no fault that no system survives.
4. Find the moment by `--trace`, in which `$` marks commands, `!` events of hosts, and `reads:` advice.
   `World.safety.applied` and `World.logs.known` have every entry. Stop shortly before `world.clock.now_ms` with
   `world.clock.after(...)`.
5. Simplify (`Faults.kinds`), write a test without the simulation, and fix the bug.
6. Run a few thousand seeds: `COVEY_SIM_RUNS=5000 COVEY_SIM_FIRST=100000 make sim`.

If the simulation has missed a bug, plant it in a `test_planted_*.py`. Each of those tests first tries the seed that
last detected its bug. To refresh `known_seeds.json`:

    COVEY_E2E_LONG=1 COVEY_SIM_SAVE_SEEDS=1 .venv/bin/python -m pytest tests/sim -k planted

The simulation covers neither the asynchronous code around the Raft core, nor disks, sockets, certificates and
forwarding.
"""

import logging
import multiprocessing
import os
import signal
import sys
import time
import traceback
from concurrent.futures import ProcessPoolExecutor, as_completed
from contextlib import nullcontext

from tests.sim.copies.world import CopiesWorld
from tests.sim.files.world import FilesWorld
from tests.sim.operations.release_world import ReleaseWorld
from tests.sim.operations.world import OperatorWorld
from tests.sim.single_containers import ContainersWorld
from tests.sim.standbys.world import StandbysWorld
from tests.sim.transcript import transcript
from tests.sim.world import World

_BATCH = 25
_OWN_WORLDS = {
    "operator": OperatorWorld,
    "containers": ContainersWorld,
    "releases": ReleaseWorld,
    "files": FilesWorld,
    "standbys": StandbysWorld,
    "copies": CopiesWorld,
}
PROFILES = (
    "cluster",
    "raft",
    "rollout",
    "members",
    "data",
    "automatic",
    "drain",
    "elections",
    "jobs",
    "secrets",
)


def profile_of(seed: int) -> str:
    """Choose the profile by the seed's last digit. Every other run of "raft" is "slow" instead."""
    profile = PROFILES[seed % 10]
    return "slow" if profile == "raft" and seed // 10 % 2 else profile


def world_of(seed: int, profile: str = "") -> World:
    """Make the world of a run. No seed has the profile of `_OWN_WORLDS` unless that is asked for."""
    return _OWN_WORLDS[profile](seed) if profile in _OWN_WORLDS else World(seed, profile or profile_of(seed))


def run_seed(seed: int, profile: str = "") -> str:
    """Run one seed. Return the failure with the command that reproduces it, or "" if the run passed."""
    world, profile = world_of(seed, profile), profile or profile_of(seed)
    try:
        world.run()
    except Exception as error:  # noqa: BLE001  any error is a failure, reported with its seed
        where = traceback.extract_tb(error.__traceback__)[-1]
        return (
            f"seed {seed} ({profile}) at {world.clock.now_ms:.0f} ms: {type(error).__name__}: {error}"
            f" [{where.filename.rpartition('/')[2]}:{where.lineno}]; python -m tests.sim {seed} {profile}"
        )
    return ""


def run_seeds(first: int, count: int, profile: str = "") -> list[str]:
    """Run consecutive seeds, and return their failures."""
    return [failure for seed in range(first, first + count) if (failure := run_seed(seed, profile))]


def _prepare_worker() -> None:
    logging.disable(logging.CRITICAL)
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # else Ctrl-C ends one batch, and the next begins


def run_parallel(count: int, first: int, profile: str) -> int:
    """Run seeds on all cores, print progress, and return the number of failures."""
    began, done, failures = time.monotonic(), 0, list[str]()
    forking = multiprocessing.get_context("fork")  # other workers cannot import a package's `__main__`
    with ProcessPoolExecutor(len(os.sched_getaffinity(0)), forking, _prepare_worker) as pool:
        runs = [
            pool.submit(run_seeds, start, min(_BATCH, first + count - start), profile)
            for start in range(first, first + count, _BATCH)
        ]
        for number, run in enumerate(as_completed(runs), 1):
            for failure in run.result():
                failures.append(failure)
                print(failure, flush=True)
            done = min(number * _BATCH, count)
            if number % 20 == 0:
                print(
                    f"{done} of {count} seeds, {len(failures)} failed, {time.monotonic() - began:.0f} s",
                    flush=True,
                )
    print(
        f"{count - len(failures)} of {count} seeds from {first} on passed, in {time.monotonic() - began:.0f} s"
    )
    return len(failures)


def main() -> int:
    """Run what the command line asks for."""
    if sys.argv[1] == "--many":
        rest = sys.argv[3:]
        first = int(rest.pop(0)) if rest and rest[0].isdigit() else 1
        return min(1, run_parallel(int(sys.argv[2]), first, rest[0] if rest else ""))
    seed = int(sys.argv[1])
    rest = sys.argv[2:]
    profile = rest.pop(0) if rest and rest[0] != "--trace" else ""
    world = world_of(seed, profile)
    began = time.monotonic()
    with transcript(world, rest[1] if len(rest) > 1 else "") if "--trace" in rest else nullcontext():
        world.run()
    print(
        f"seed {seed} ({profile or world.profile}) passed: {world.writes} writes, {world.reads} reads, "
        f"{len(world.safety.applied)} entries, {len(world.safety.leaders)} terms with a leader, "
        f"{world.clock.now_ms / 1000:.0f} s in {time.monotonic() - began:.1f} s"
    )
    return 0


if __name__ == "__main__":
    sys.exit(main())

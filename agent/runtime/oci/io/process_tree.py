"""Kills a tree of processes, children before their parents, so that no zombies are left in the container.

A process whose parent has ended becomes a child of the container's first process, which often never waits for its
children. Then it stays as a zombie and counts against the container's limit on processes, so health checks that time
out now and then would fill up the container. The parents in the tree do wait for their children, as a shell does for
its commands. So children are killed first, and their parents get a moment to wait for them. On a busy host, that
takes longer.
"""

import asyncio
from pathlib import Path

from agent.runtime.oci import cgroups
from covey.io.process import is_runnable, parent_of
from covey.io.waiting import Poll

_LEVELS_MAX = 8
_NOTICE_TRIES = 20
_NOTICE_PAUSE_S = 0.001
_BUSY_PAUSE_S = 0.01
_BUSY_S = 2  # for all levels together


async def kill_process_tree(tree: cgroups.CgroupHierarchy, cgroup: str) -> None:
    """Kill everything in `cgroup`, children before their parents. After a moment, kill what is left at once.

    New processes may have come meanwhile. To be certain, the caller has to kill again until there are none.
    """
    # Not on v2, which forbids forks by freezing the cgroup: frozen parents could not wait for their children.
    if not tree.v2:
        cgroups.forbid_forks(tree, cgroup)
    busy, parents = Poll(_BUSY_PAUSE_S, _BUSY_S), set[int]()
    for _ in range(_LEVELS_MAX):
        living = cgroups.processes((tree,), cgroup)
        pids = living | parents  # a cgroup does not list a parent that has become a zombie by itself
        if not (parents := pids & {parent_of(pid) for pid in pids}):
            break
        leaves = pids - parents
        cgroups.kill_processes(leaves & living)
        for _ in range(_NOTICE_TRIES):
            if not any(_is_there(pid) for pid in leaves):
                break
            await asyncio.sleep(_NOTICE_PAUSE_S)
        while not busy.expired and any(is_runnable(pid) or is_runnable(parent_of(pid)) for pid in leaves):
            await busy.pause()
    cgroups.kill((tree,), cgroup)


def _is_there(pid: int) -> bool:
    return Path(f"/proc/{pid}").exists()

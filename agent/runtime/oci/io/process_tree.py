"""Kills a tree of processes, children before their parents, so that no zombies are left in the container.

A process whose parent has ended becomes a child of the container's first process, which often never waits for its
children. Then it stays as a zombie and counts against the container's limit on processes, so health checks that time
out now and then would fill up the container. The parents in the tree do wait for their children, as a shell does for
its commands. So children are killed first, and their parents get a moment to wait for them.
"""

import asyncio
from pathlib import Path

from agent.runtime.oci import cgroups
from covey.io.process import parent_of

_LEVELS_MAX = 8
_NOTICE_TRIES = 20
_NOTICE_PAUSE_S = 0.001


async def kill_process_tree(tree: cgroups.CgroupHierarchy, cgroup: str) -> None:
    """Kill everything in `cgroup`, children before their parents. After a moment, kill what is left at once.

    New processes may have come meanwhile. To be certain, the caller has to kill again until there are none.
    """
    # Not on v2, which forbids forks by freezing the cgroup: frozen parents could not wait for their children.
    if not tree.v2:
        cgroups.forbid_forks(tree, cgroup)
    for _ in range(_LEVELS_MAX):
        pids = cgroups.processes((tree,), cgroup)
        leaves = pids - {parent_of(pid) for pid in pids}
        if leaves == pids:
            break
        cgroups.kill_processes(leaves)
        for _ in range(_NOTICE_TRIES):
            if not any(_is_there(pid) for pid in leaves):
                break
            await asyncio.sleep(_NOTICE_PAUSE_S)
    cgroups.kill((tree,), cgroup)


def _is_there(pid: int) -> bool:
    return Path(f"/proc/{pid}").exists()

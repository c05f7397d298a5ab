"""The cgroup of a build, in v1 and v2 (cgroups(7)).

It is beside the parent of the tasks: a weight counts among siblings, and the agent owns all that is below that parent.
Its limits hold for its two children together: `builder`, and `step`, which the OCI runtime makes.
"""

import os
from pathlib import Path

from covey import limits
from covey.errors import FailedPrecondition
from covey.io.trees import remove_folders
from covey.model.nodes.node_config import NodeConfig

from .egress_filter import block_subnets

_CONTROLLERS = ("cpu", "memory")


def memory_limit(config: NodeConfig) -> int:
    """Return the bytes that a build may use on this node."""
    physical = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    return min(config.memory_bytes or physical, physical) * limits.build_memory_percent // 100


class BuildCgroup:
    """The cgroup in all hierarchies that are mounted at or in `root`."""

    def __init__(self, config: NodeConfig, root: Path = Path("/sys/fs/cgroup")) -> None:
        self._name = f"{config.cgroup_parent.strip('/').removesuffix('.slice')}-build"
        self._root, self._memory_bytes = root, memory_limit(config)
        self._is_v2 = (root / "cgroup.controllers").exists()
        self._cpu, self._memory = (root / ("" if self._is_v2 else each) / self._name for each in _CONTROLLERS)
        self._blocked = config.blocked_subnets
        self._unified = (
            root / ("" if self._is_v2 else "unified") / self._name
        )  # beside v1, systemd mounts it there
        self.of_steps = f"/{self._name}/step"

    def create(self) -> None:
        """Make it, with its limits. Raises `FailedPrecondition` if the kernel cannot set them."""
        try:
            for each in (self._cpu, self._memory):
                each.mkdir(parents=True, exist_ok=True)
            if self._is_v2:
                for above in (*reversed(Path(self._name).parents), Path(self._name)):
                    (self._root / above / "cgroup.subtree_control").write_text("+cpu +memory")
                (self._cpu / "cpu.weight").write_text(str(limits.build_cpu_weight))
                (self._memory / "memory.max").write_text(str(self._memory_bytes))
                swap, most = self._memory / "memory.swap.max", 0
            else:
                (self._memory / "memory.use_hierarchy").write_text("1")
                (self._cpu / "cpu.shares").write_text(str(limits.build_cpu_weight * 1024 // 100))
                (self._memory / "memory.limit_in_bytes").write_text(str(self._memory_bytes))
                swap, most = self._memory / "memory.memsw.limit_in_bytes", self._memory_bytes
            if swap.exists():
                swap.write_text(str(most))
            for each in (self._cpu, self._memory):
                (each / "builder").mkdir(exist_ok=True)
        except OSError as error:
            raise FailedPrecondition(
                f"cannot limit the build in the cgroup /{self._name}: {error.strerror}; turn on the kernel's cpu and "
                "memory controllers, or use `covey build`"
            ) from error

    def block_subnets(self) -> None:
        """Keep the build from the subnets that tasks must not reach. Raises `FailedPrecondition` if it cannot."""
        if not self._blocked:
            return
        try:
            if not self._is_v2:
                (self._root / "unified/cgroup.procs").stat()
            (self._unified / "builder").mkdir(parents=True, exist_ok=True)
            block_subnets(self._unified, self._blocked)
        except OSError as error:
            raise FailedPrecondition(
                f"cannot keep the build from the addresses of block-subnet: {error.strerror}; that needs cgroup v2 and "
                "BPF. Use `covey build`, or set block-subnet = [] in this manager's coveyd.toml"
            ) from error

    def join(self) -> None:
        """Move this process into it."""
        for each in {self._cpu, self._memory, *([self._unified] if self._blocked else [])}:
            (each / "builder/cgroup.procs").write_text("0")

    def has_run_out_of_memory(self) -> bool:
        """Return whether the limit has ended a process. v1 forgets that with the step, but knows if it was reached."""
        if not self._is_v2:
            return int((self._memory / "memory.max_usage_in_bytes").read_text()) >= self._memory_bytes * 0.99
        return "oom_kill 0" not in (self._memory / "memory.events").read_text().splitlines()

    def remove(self) -> bool:
        """Remove it, and return whether it is gone. It is not while it has processes."""
        tops = [each / self._name for each in ([self._root] if self._is_v2 else self._root.iterdir())]
        left = [top for top in tops if not remove_folders(top)]
        return not left

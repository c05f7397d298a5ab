"""The OCI runtimes that a host may have, and which of them suits it. They are judged by what they say of themselves.

* On cgroup v2, crun is preferred, except on Ubuntu: its AppArmor profile for crun is reported to block the network of
  tasks with `no-new-privileges`.
* On cgroup v1, runc is preferred, and crun runs no health checks. crun refuses a hybrid layout whose v2 has controllers.
* A runtime needs seccomp, and crun on cgroup v2 also eBPF. One without `exec --cgroup` (runc before 1.1, crun before 1.4)
  is the last choice, because health checks need that option.
* While containers exist, the program that created them stays preferred: another one cannot manage them.

The ordinary tests run with hybrid cgroups and runc 1.1.5, and use stand-ins for the faulty releases of runc. `make hosts`
tests runc and crun under systemd, on a cgroup v2 without controllers, and `make vm` tests them with limits and AppArmor.
A node inside a user namespace is tested with `unshare`, not with LXC.
"""

import re
from collections.abc import Sequence

from msgspec import Struct

from covey.errors import Unavailable

from .cgroups import CgroupLayout


class OciProgram(Struct, frozen=True, gc=False):
    """An installed OCI runtime: its path, and the outputs of `--version` and `exec --help`. If it does not run, `error`
    says why.
    """

    path: str
    version: str = ""
    exec_help: str = ""
    error: str = ""

    @property
    def is_crun(self) -> bool:
        """Whether it is crun, whatever its file is called."""
        return self.version.startswith("crun")

    @property
    def needs_id_mappings(self) -> bool:
        """Whether it must be told the ids of a user namespace that it joins. From 1.1.11 on, runc warns of that."""
        found = re.match(r"runc version v?(\d+)\.(\d+)\.(\d+)", self.version)
        return found is None or tuple(map(int, found.groups())) < (1, 1, 11)

    def problem(self, layout: CgroupLayout) -> str:
        """Why no container can run with it on this host; empty if they can."""
        if self.error:
            return f"does not run ({self.error})"
        if "seccomp" not in self.version.lower():
            return "was built without seccomp"
        if self.is_crun and layout is CgroupLayout.HYBRID:
            return "refuses hybrid cgroups"
        if self.is_crun and layout is CgroupLayout.V2 and "+EBPF" not in self.version:
            return "was built without eBPF"  # by which v2 limits devices
        return ""

    def can_exec(self, layout: CgroupLayout) -> bool:
        """Whether it can put a command into a cgroup of its own, as health checks need."""
        return "--cgroup" in self.exec_help and (
            layout is CgroupLayout.V2 or "<controller>" in self.exec_help
        )


def choose_program(
    layout: CgroupLayout,
    installed: Sequence[OciProgram],
    crun_in_use: bool | None,
    *,
    on_ubuntu: bool = False,
) -> OciProgram:
    """Choose the OCI runtime. Raises `Unavailable` if none is suitable.

    Containers can only be managed by the one that created them, so the one in use is preferred (None: neither is). Else
    crun is on cgroup v2, as it is faster, and runc on the others. runc also is on Ubuntu, whose AppArmor profile for crun
    takes the network from containers with no-new-privileges.
    """
    crun_suits = layout is CgroupLayout.V2 and not on_ubuntu
    crun_first = crun_suits if crun_in_use is None else crun_in_use
    suitable = [each for each in installed if not each.problem(layout)]
    if suitable:
        return min(suitable, key=lambda each: (not each.can_exec(layout), each.is_crun is not crun_first))
    problems = [f"{each.path} {each.problem(layout)}" for each in installed]
    raise Unavailable(
        f"no OCI runtime for this node's cgroups ({layout}) is installed; install the package "
        + ("crun or runc" if crun_suits else "runc")
        + "".join(f"; {problem}" for problem in problems)
    )

"""How a Docker client wrote a single container, so that it reads back what it sent.

Terraform and Ansible replace a container that reads back anything else. The wording is stored in the revision, where
viewers can read it. So it has no values of variables and no options of volumes: those come from the spec.
"""

from typing import Any

import msgspec
from msgspec import Struct

from covey.model.objects import Revision

CPU_PERIOD_US = 100_000  # the kernel's default
CPU_FIELDS = ("NanoCpus", "CpuQuota", "CpuPeriod")


class ContainerWording(Struct, frozen=True, omit_defaults=True):
    """The fields of `Config` and `HostConfig` that replace those derived from the spec, as JSON.

    `image_env` has the names of the image's variables; None if no Docker client has created the container.
    """

    config: dict[str, Any] = {}
    host: dict[str, Any] = {}
    image_env: tuple[str, ...] | None = None

    def text(self) -> str:
        """Return it as `Revision.docker_wording`."""
        return msgspec.json.encode(self).decode()


def wording_in(revision: Revision) -> ContainerWording:
    """Return the wording of a container. It is empty for the task of a service, and after `covey run`."""
    if revision.spec.one_off is None or not revision.docker_wording:
        return ContainerWording()
    return msgspec.json.decode(revision.docker_wording, type=ContainerWording)


def nano_cpus_of(nano_cpus: int, quota_us: int, period_us: int) -> int:
    """Return the limit that the values of `CPU_FIELDS` stand for; 0 is none."""
    return nano_cpus or max(quota_us, 0) * 1_000_000_000 // (period_us or CPU_PERIOD_US)


def is_default_swap(swap_bytes: int, memory_bytes: int) -> bool:
    """Tell whether `MemorySwap` can be the wording of a container without swap. Release 0.5.0 took twice the memory."""
    return swap_bytes in (0, memory_bytes, 2 * memory_bytes or -1)

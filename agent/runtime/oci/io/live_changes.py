"""Changes a container while it runs: its limits, and whether it is paused."""

import itertools

from msgspec.structs import replace

from agent.runtime.oci import cgroups
from agent.runtime.oci.container_handle import ContainerHandle
from agent.runtime.oci.host_info import HostInfo
from agent.runtime.oci.runtime_errors import error_message
from agent.runtime.oci.spec import update_flags
from covey import limits
from covey.errors import FailedPrecondition, Unavailable
from covey.io.waiting import Poll
from covey.model.specs import Resources

from .programs import OciPrograms

_FREEZE_CHECK_S = 0.005


async def set_limits(
    handle: ContainerHandle, wanted: Resources, host: HostInfo, programs: OciPrograms
) -> None:
    """Have the OCI runtime change the limits. It also tells systemd, which would otherwise set them back."""
    done = await programs.run("update", *update_flags(wanted, host), handle.record.id)
    if done.code and not handle.has_ended:
        raise FailedPrecondition(f"its limits cannot be changed: {error_message(done.stderr_tail)}")
    if handle.unstarted is not None:
        handle.unstarted = replace(handle.unstarted, resources=wanted)


async def freeze(handle: ContainerHandle, host: HostInfo, *, temporary: bool) -> None:
    """Freeze all processes of a container. If that takes too long, they go on."""
    cgroup, poll = cgroups.location(handle.record.cgroup), Poll(_FREEZE_CHECK_S, limits.one_off_pause_s)
    if temporary:
        handle.bundle.temporary_pause.touch()
    else:
        handle.bundle.temporary_pause.unlink(missing_ok=True)
    handle.is_paused, attempts = True, itertools.count()
    try:
        while handle.is_paused and not cgroups.push_freeze(host.trees, cgroup, next(attempts)):
            if not await poll.again():
                raise Unavailable(
                    f"container {handle.record.id} cannot be paused: a process in it may be waiting for a disk"
                )
    except BaseException:
        thaw(handle, host)
        raise


def thaw(handle: ContainerHandle, host: HostInfo) -> None:
    """Let a container go on, if it is paused."""
    if handle.is_paused:
        handle.is_paused = False
        cgroups.set_frozen(host.trees, cgroups.location(handle.record.cgroup), frozen=False)

"""Watches what a node has told of its host: its addresses, name servers, resources, and whether it needs a reboot.

coveyd follows the addresses that it may follow (`node/host_addresses.py`), and restarts the agent then. Any other
address that the host has lost is a condition.
"""

# shell: looks at the host at intervals

import asyncio
import os
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from agent.session.description import resources_of
from agent.session.events import RebootNeedChanged, ResourcesChanged
from agent.tasks.events import ResolvConfRead
from covey.io.interfaces import is_local
from covey.io.waiting import aligned_s
from covey.model.nodes.address_conditions import address_conditions
from covey.model.nodes.node_config import NodeConfig
from covey.model.objects import NodeCondition
from covey.model.specs import Resources

ADDRESS_CHECK_S = 0.5
ADDRESS_GRACE_S = 4.0  # for a DHCP client to put an address back, and for coveyd to follow another one
RESOURCES_CHECK_S = 5.0
RESOLV_CONF_CHECK_S = 5.0
REBOOT_CHECK_S = 30.0
# A hypervisor's balloon changes the memory all the time, and each report is a write to the log.
MEMORY_CHANGE_MIN = 0.02


class AddressWatch:
    """A `ConditionSource` for the addresses of the node that its host does not have."""

    def __init__(self, config: NodeConfig, has_address: Callable[[str], bool] = is_local) -> None:
        self._config = config
        self._has_address = has_address
        self._seen_s: dict[str, float] = {}
        self._conditions: tuple[NodeCondition, ...] = ()
        self.check(time.monotonic())

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Watch until cancelled."""
        while True:
            await asyncio.sleep(aligned_s(ADDRESS_CHECK_S))
            self.check(time.monotonic())

    def check(self, now_s: float) -> None:
        """Look at the host. An address that it has not had since the agent's start gets no grace."""

        def counts_as_there(address: str) -> bool:
            if self._has_address(address):
                self._seen_s[address] = now_s
            return address in self._seen_s and now_s - self._seen_s[address] < ADDRESS_GRACE_S

        self._conditions = address_conditions(self._config, counts_as_there)

    def conditions(self) -> tuple[NodeCondition, ...]:
        """What is wrong now."""
        return self._conditions


def read_capacity() -> tuple[int, int]:
    """Return the number of this host's processors, and its memory in bytes."""
    return len(os.sched_getaffinity(0)), os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")


def read_resources(config: NodeConfig) -> Resources:
    """Return what the node has to offer now."""
    return resources_of(config, *read_capacity())


async def report_resources(
    told: Resources, read: Callable[[], Resources], post: Callable[[ResourcesChanged], None]
) -> None:
    """Post the node's resources when they differ from those `told`, as after a running machine was resized."""
    while True:
        await asyncio.sleep(aligned_s(RESOURCES_CHECK_S))
        now = read()
        resized = abs(now.memory_bytes - told.memory_bytes) > MEMORY_CHANGE_MIN * told.memory_bytes
        if resized or now.nano_cpus != told.nano_cpus:
            told = now
            post(ResourcesChanged(now))


def needs_reboot(root: Path) -> bool:
    """Tell whether a package has asked for a reboot, or a kernel was installed since the boot. Debian's do not ask.

    `cli.hosts.system_updates` has the same rule as a script.
    """
    booted_s = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
    for kernel in root.glob("boot/vmlinu[xz]-*"):
        with suppress(FileNotFoundError):  # apt has just removed it
            if kernel.lstat().st_ctime > booted_s:
                return True
    return (root / "run/reboot-required").exists()


async def report_reboot_need(read: Callable[[], bool], post: Callable[[RebootNeedChanged], None]) -> None:
    """Post whether the host needs a reboot, whenever that changes."""
    told = False
    while True:
        if read() != told:
            told = not told
            post(RebootNeedChanged(told))
        await asyncio.sleep(aligned_s(REBOOT_CHECK_S))


async def report_resolv_conf(path: Path, post: Callable[[ResolvConfRead], None]) -> None:
    """Tell the tasks what the node's resolv.conf says, whenever that changes."""
    read = ""
    while True:
        with suppress(OSError):  # it is being replaced
            if (text := path.read_text(errors="replace")) != read:  # noqa: ASYNC240
                read = text
                post(ResolvConfRead(text))
        await asyncio.sleep(aligned_s(RESOLV_CONF_CHECK_S))

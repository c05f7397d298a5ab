"""Sees in the kernel when the nodes have removed a task from the backends of its service's virtual address."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from agent.network import names
from agent.network.io.netns_channels import NetnsChannels
from agent.network.io.nftables import readback
from tests.bench.timing import poll_until


@dataclass(frozen=True)
class Caller:
    """A task that may connect to the service. The rules of virtual addresses are in its network namespace."""

    node: str
    netns_dir: Path
    task_id: str


class RemovalWatch:
    """Notes the digest of the virtual address's chain for each caller."""

    def __init__(self, callers: Sequence[Caller], virtual_ip: str) -> None:
        self._chain = f"vip-{virtual_ip}"
        self._channels = {caller: NetnsChannels(caller.netns_dir) for caller in callers}
        self._before = {caller: self._digest(caller) for caller in callers}
        assert all(self._before.values()), "a caller does not have the virtual address"

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for channels in self._channels.values():
            channels.close()

    def wait(self) -> None:
        """Return as soon as the chain has changed for all callers."""
        poll_until(
            "all nodes to remove the task",
            lambda: all(self._digest(caller) != before for caller, before in self._before.items()),
        )

    def _digest(self, caller: Caller) -> str:
        tables = readback.read_tables(self._channels[caller].netfilter(caller.task_id), {names.VIP_TABLE})
        return tables[names.VIP_TABLE].chains.get(self._chain, "")

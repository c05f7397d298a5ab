"""Sends a round of probes each second, and reports the broken paths as conditions."""

# shell: waits for the answers of each round

import asyncio
import logging
from collections.abc import Callable
from pathlib import Path
from random import Random

from agent.network.desired.facts import NetworkFacts
from covey import limits
from covey.io.logs import RepeatFilter
from covey.io.own_thread import run_to_end
from covey.model.objects import NodeCondition

from .path_conditions import path_condition
from .path_monitor import PathMonitor, PathProbe
from .probe_devices import NUMBERS, ProbeDevices
from .targets import Targets

_log = logging.getLogger(__name__)


class PathProber:
    """Probes the paths of the networks that `facts` returns. `scratch` is as in `ProbeDevices`."""

    def __init__(
        self, facts: Callable[[], NetworkFacts | None], scratch: Path, vxlan_port: int, rng: Random
    ) -> None:
        self._facts, self._scratch, self._port, self._rng = facts, scratch, vxlan_port, rng
        self._targets, self._monitor = Targets(), PathMonitor(rng)
        self._devices: ProbeDevices | None = None
        self._errors = RepeatFilter()
        self._conditions: tuple[NodeCondition, ...] = ()

    def conditions(self) -> tuple[NodeCondition, ...]:
        """The paths that are broken now."""
        return self._conditions

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Probe until cancelled. Without a session the tables may be outdated, so this node then only answers."""
        try:
            while True:
                self._targets.update(self._facts())
                await self._follow_networks()
                if self._devices is not None and is_connected():
                    await self._round(self._devices)
                else:
                    await asyncio.sleep(limits.path_probe_period_s)
        finally:
            if self._devices is not None:
                self._devices.close()

    async def _follow_networks(self) -> None:
        """Have the devices that the networks need. Paths without one are not probed; the next round tries again."""
        wanted = self._targets.local_vteps
        if wanted == (self._devices.local_vteps if self._devices is not None else {}):
            return
        await run_to_end(self._set_devices)  # the devices must not be closed under the thread

    def _set_devices(self) -> None:
        try:
            if self._devices is None:
                self._devices = ProbeDevices(self._scratch, self._port, b"\x02" + self._rng.randbytes(5))
            self._devices.set_devices(self._targets.local_vteps)
        except OSError as error:
            if self._errors.is_new(str(error)):
                _log.warning(
                    "cannot create the VXLAN device that probes other nodes (VNI %d), trying again: %s",
                    limits.path_probe_vni,
                    error,
                )

    async def _round(self, devices: ProbeDevices) -> None:
        """Answers wait in the socket, so an agent that gets no CPU loses none of them."""
        paths = self._targets.paths
        if devices.local_vteps != self._targets.local_vteps:
            paths = {key: each for key, each in paths.items() if key.encrypted in devices.local_vteps}
        probes = self._monitor.begin_round(paths)
        sent: dict[int, PathProbe] = dict(
            zip(self._rng.sample(range(NUMBERS), len(probes)), probes, strict=True)
        )
        for number, (key, size) in sent.items():
            try:
                devices.send(paths[key].vtep, size, number, encrypted=key.encrypted)
            except OSError as error:  # no route, or this host's firewall: the probe is lost
                _log.debug("cannot send a probe to %s: %s", paths[key].vtep, error)
        await asyncio.sleep(limits.path_probe_period_s)
        self._monitor.end_round({sent[number] for number in devices.answered() if number in sent})
        self._conditions = tuple(path_condition(*each, self._port) for each in self._monitor.broken())

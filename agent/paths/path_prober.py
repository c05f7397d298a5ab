"""Sends a round of probes each second, and reports the broken paths as conditions.

A round covers 8 paths, and at most 8 broken ones are reported. With up to 9 nodes, a blocked port shows after about 5 s
and a wrong MTU after about 8 s. With 1,000 nodes it takes two minutes, or four if all share an encrypted network.
"""

# shell: waits for the answers of each round

import asyncio
import logging
from collections.abc import Callable, Mapping
from pathlib import Path
from random import Random

from agent.network.desired.facts import NetworkFacts
from covey import limits
from covey.io.logs import RepeatFilter
from covey.io.own_thread import run_to_end
from covey.io.waiting import Broadcast
from covey.model.objects import NodeCondition

from .path_conditions import path_condition
from .path_monitor import PathMonitor
from .probe_devices import NUMBERS, ProbeDevices
from .targets import PathKey, Target, Targets

TRIAL_ROUNDS_MIN = 12  # before a trial fails: WireGuard repeats a lost handshake after 5 s

_log = logging.getLogger(__name__)


class PathProber:
    """Probes the paths of the networks that `facts` returns. `scratch` is as in `ProbeDevices`."""

    def __init__(
        self, facts: Callable[[], NetworkFacts | None], scratch: Path, vxlan_port: int, rng: Random
    ) -> None:
        self.facts, self._scratch, self._port, self._rng = facts, scratch, vxlan_port, rng
        self._targets, self._monitor = Targets(), PathMonitor(rng)
        self._devices: ProbeDevices | None = None
        self._errors = RepeatFilter()
        self._conditions: tuple[NodeCondition, ...] = ()
        self._trials: dict[PathMonitor, Mapping[PathKey, Target]] = {}
        self._round_ended = Broadcast()
        self.trial_vtep = ""
        """The node's tunnel address while it must answer probes there, even if no network is encrypted."""

    def conditions(self) -> tuple[NodeCondition, ...]:
        """The paths that are broken now."""
        return self._conditions

    async def try_paths(self, paths: Mapping[PathKey, Target]) -> tuple[NodeCondition, ...]:
        """Probe other paths than those of the networks, until all have passed or some stay broken; return those."""
        monitor, rounds = PathMonitor(self._rng, new_path_rounds=0), 0
        self._trials[monitor] = paths
        try:
            while len(monitor.passed) < len(paths) and not (rounds >= TRIAL_ROUNDS_MIN and monitor.broken()):
                await self._round_ended.wait()
                rounds += 1
        finally:
            del self._trials[monitor]
        return self._broken(monitor)

    def _broken(self, monitor: PathMonitor) -> tuple[NodeCondition, ...]:
        return tuple(path_condition(*each, self._port) for each in monitor.broken())

    def _local_vteps(self) -> dict[bool, str]:
        return self._targets.local_vteps | ({True: self.trial_vtep} if self.trial_vtep else {})

    async def run(self, is_connected: Callable[[], bool]) -> None:
        """Probe until cancelled. Without a session the tables may be outdated, so this node then only answers."""
        try:
            while True:
                self._targets.update(self.facts())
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
        wanted = self._local_vteps()
        if wanted == (self._devices.local_vteps if self._devices is not None else {}):
            return
        await run_to_end(lambda: self._set_devices(wanted))  # the devices must not be closed under the thread

    def _set_devices(self, wanted: Mapping[bool, str]) -> None:
        try:
            if self._devices is None:
                self._devices = ProbeDevices(self._scratch, self._port, b"\x02" + self._rng.randbytes(5))
            self._devices.set_devices(wanted)
        except OSError as error:
            if self._errors.is_new(str(error)):
                _log.warning(
                    "cannot create the VXLAN device that probes other nodes (VNI %d), trying again: %s",
                    limits.path_probe_vni,
                    error,
                )

    async def _round(self, devices: ProbeDevices) -> None:
        """Answers wait in the socket, so an agent that gets no CPU loses none of them."""
        monitors = {self._monitor: self._targets.paths, **self._trials}
        if devices.local_vteps != self._local_vteps():
            monitors = {
                monitor: {key: each for key, each in paths.items() if key.encrypted in devices.local_vteps}
                for monitor, paths in monitors.items()
            }
        probes = [
            (monitor, each) for monitor, paths in monitors.items() for each in monitor.begin_round(paths)
        ]
        sent = dict(zip(self._rng.sample(range(NUMBERS), len(probes)), probes, strict=True))
        for number, (monitor, (key, size)) in sent.items():
            vtep = monitors[monitor][key].vtep
            try:
                devices.send(vtep, size, number, encrypted=key.encrypted)
            except OSError as error:  # no route, or this host's firewall: the probe is lost
                _log.debug("cannot send a probe to %s: %s", vtep, error)
        await asyncio.sleep(limits.path_probe_period_s)
        answered = [sent[number] for number in devices.answered() if number in sent]
        for monitor in monitors:
            monitor.end_round({probe for sender, probe in answered if sender is monitor})
        self._conditions = self._broken(self._monitor)
        self._round_ended.notify()

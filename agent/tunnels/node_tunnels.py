"""`Tunnels` on this host: runs all tunnel work on one thread, and keeps the tunnels up.

Every pass reads the host first, since a process may have ended or a peer may have answered at any time; then it decides
(`KeyRotation`, `HandshakeRetry`, `desired`, `plan`), and applies the steps. There is a pass when something is asked for,
and one every second. While nothing is under way, most of those are left out, unless the kernel tells of a change.
"""

# shell: runs all tunnel work on one thread, and looks after the tunnels every second

import asyncio
import itertools
import logging
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TypeVar

from agent.audit_result import AuditResult
from agent.network.io.repair_log import RepairLog
from covey import limits
from covey.errors import CoveyError, FailedPrecondition
from covey.io.clock import now_ms
from covey.io.waiting import Broadcast, aligned_s
from covey.model.diagnosis.audit import Finding
from covey.model.networks.tables import PeerRow
from covey.model.networks.tunnels import tunnel_address, tunnel_prefix
from covey.model.objects import NetworkRepair, TunnelKey
from covey.statemachine.backoff import doubled

from . import names, plan
from .audit_findings import audit_findings, find_damage
from .desired import LocalNode, desired, guard
from .guard import GuardDrops, digest
from .handshake_retry import HandshakeRetry
from .io import devices, guard_table, keys
from .io.host_changes import HostChanges
from .io.underlay import mtu_of
from .io.wireguard import TunnelFault, Unguarded, WireGuard
from .key_rotation import ClockSteps, KeyPair, KeyRotation
from .state import NO_TUNNELS, TunnelState
from .tunnels import EncryptedNetwork, Tunnels
from .unreachable_peers import UnreachablePeers

TUNNEL_CHECK_S = 1.0  # how often a node checks its tunnels
TUNNEL_CHECKS_PER_PASS = 10  # at rest; only a pass sees the clock, and the peers and counters of a device
TUNNEL_RETRY_S_MAX = 8.0  # longest backoff after repeated failures; it starts at `TUNNEL_CHECK_S` and doubles
TUNNEL_HANDSHAKE_CHECK_S = 0.05  # how often a node checks its tunnels while some peers have not responded yet

R = TypeVar("R")
_log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class TunnelSettings:
    """The ids of cluster and node, the node's data address, the file of its private keys, and the time between passes."""

    cluster_id: str
    node_id: str
    data_address: str
    keys: Path
    vxlan_port: int = limits.vxlan_port
    period_s: float = TUNNEL_CHECK_S


class NodeTunnels:
    """See `Tunnels`. `wireguard` is the implementation that works here; if none does, `why_none` is the reason.

    `day_ms` gives the time of day.
    """

    def __init__(
        self,
        settings: TunnelSettings,
        wireguard: WireGuard | None,
        why_none: str = "",
        day_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000,
    ) -> None:
        self._settings = settings
        self._wireguard, self._why_none = wireguard, why_none
        address = tunnel_address(settings.cluster_id, settings.node_id)
        prefix = str(tunnel_prefix(settings.cluster_id))
        self._node = LocalNode(settings.node_id, address, prefix, 0, settings.vxlan_port)
        # what was asked for last; replaced, never changed, since the thread reads it
        self._asked: Mapping[str, EncryptedNetwork] = {}
        # what the thread is building, or has built
        self._networks: Mapping[str, EncryptedNetwork] = {}
        self._settled = True  # the last pass came to its end
        self._is_at_rest = False  # it had nothing to do, and no key or peer is waited for
        self._failures = 0  # passes in a row that did not
        self._problem = ""  # why, for people
        self._keys_loaded = False
        self._rotation = KeyRotation(settings.node_id)
        self._replace_keys = False  # the clock was set back, and peers no longer accept the old keys
        self._clock, self._day_ms = ClockSteps(), day_ms
        self._public_keys: tuple[TunnelKey, ...] = ()  # of the keys that are on the disk
        self._announced: tuple[TunnelKey, ...] = ()
        self._keys_changed = Broadcast()
        self._endpoints: plan.Endpoints = {}  # that we set on peers
        self._built = NO_TUNNELS  # by the last pass, if that came to its end
        self._repairs = RepairLog()
        self._dropped = GuardDrops()
        self._unreachable = UnreachablePeers()
        self._handshakes = HandshakeRetry(address)
        self._thread = ThreadPoolExecutor(max_workers=1, thread_name_prefix="tunnels")
        self._lock = asyncio.Lock()
        self._maintenance: asyncio.Task[None] | None = None

    @property
    def address(self) -> str:
        """See `Tunnels.address`."""
        return self._node.address if self._wireguard is not None else ""

    async def use(self, network: EncryptedNetwork) -> None:
        """See `Tunnels.use`."""
        if self._wireguard is None:
            raise FailedPrecondition(f"this node cannot encrypt: {self._why_none}")
        before = self._asked.get(network.network_id)
        if before is not None and network.version < before.version:
            network = replace(before, vni=network.vni)  # a task comes, and the table was here before
        if before != network or not self._settled:
            self._asked = {**self._asked, network.network_id: network}
            await self._converge_now()

    async def drop(self, network_id: str) -> None:
        """See `Tunnels.drop`."""
        if network_id in self._asked:
            self._asked = {id: each for id, each in self._asked.items() if id != network_id}
            await self._converge_now()

    async def reconcile(self, networks: Iterable[EncryptedNetwork]) -> None:
        """See `Tunnels.reconcile`."""
        self._asked = {each.network_id: each for each in networks} if self._wireguard is not None else {}
        await self._run(self._remove_foreign_devices)
        await self._converge_now()

    async def keys(self, told: tuple[TunnelKey, ...] | None = None) -> tuple[TunnelKey, ...]:
        """See `Tunnels.keys`."""
        while (now := self._public_keys) == told:
            await self._keys_changed.wait()
        return now

    def last_repair(self) -> NetworkRepair:
        """See `Tunnels.last_repair`."""
        return self._repairs.last

    def remarks(self) -> tuple[str, ...]:
        """See `Tunnels.remarks`."""
        problems = (self._why_none, self._problem, *self._unreachable.remarks(now_ms()))
        return tuple(each for each in problems if each)

    async def audit(self, *, repair: bool = False) -> AuditResult:
        """See `Tunnels.audit`."""
        if repair:
            await self._run(self._repair)
        return await self._run(self._audit)

    async def close(self) -> None:
        """See `Tunnels.close`."""
        if self._maintenance is not None:
            self._maintenance.cancel()
            await asyncio.wait([self._maintenance])
        if self._wireguard is not None:
            await self._run(self._wireguard.close)
        self._thread.shutdown()

    async def _run(self, work: Callable[[], R]) -> R:
        """Do something on the thread, after all that was asked for before; then wake the waiters for new keys."""
        async with self._lock:
            try:
                return await asyncio.get_running_loop().run_in_executor(self._thread, work)
            finally:
                # the keys may be those of an earlier call, whose caller did not wait for its end
                if self._public_keys != self._announced:
                    self._announced = self._public_keys
                    self._keys_changed.notify()

    async def _converge_now(self) -> None:
        """Build what was asked for. An error is raised, and from then on maintenance tries again."""
        if self._maintenance is None:
            self._maintenance = asyncio.get_running_loop().create_task(self._maintain(), name="tunnels")
        await self._run(self._converge)

    async def _maintain(self) -> None:
        """Repair what changes by itself: processes that ended, peers that have answered, keys that have grown old."""
        with closing(HostChanges()) as changes:
            for number in itertools.count():
                await asyncio.sleep(self._pause_s())
                problem = self._problem
                try:
                    if changes.has_any() or not self._is_at_rest or number % TUNNEL_CHECKS_PER_PASS == 0:
                        await self._run(self._maintain_once)
                except CoveyError as error:
                    if str(error) != problem:
                        _log.error("cannot bring the tunnels up, trying again: %s", error)
                except Exception:  # noqa: BLE001  logged, and tried again
                    _log.exception("an internal error interrupted the maintenance of tunnels; trying again")

    def _maintain_once(self) -> None:
        """Make a pass if there is anything to look after. A reload of the host's firewall may bring back an old guard."""
        if self._asked or not self._settled or guard_table.read()[0]:
            self._converge()

    def _pause_s(self) -> float:
        if self._failures:
            return doubled(self._settings.period_s, TUNNEL_RETRY_S_MAX, self._failures - 1)
        if self._handshakes.is_pending(now_ms()):
            return TUNNEL_HANDSHAKE_CHECK_S
        return aligned_s(self._settings.period_s) if self._is_at_rest else self._settings.period_s

    def _converge(self) -> None:
        """Make a pass for what was asked for last, and note whether it came to its end."""
        self._networks, self._settled, self._is_at_rest = self._asked, False, False
        self._failures += 1
        try:
            self._load_keys()
            if self._wireguard is None or not (self._networks or self._rotation.keys):
                self._remove_everything()
                is_at_rest = True
            else:
                is_at_rest = self._bring_up(self._wireguard)
        except CoveyError as error:
            self._problem = str(error)
            raise
        except OSError as error:
            self._problem = f"this host denies an operation that tunnels need: {error}"
            raise TunnelFault(self._problem) from error
        self._settled, self._failures, self._problem = True, 0, ""
        self._is_at_rest = is_at_rest

    def _remove_everything(self) -> None:
        self._built = NO_TUNNELS
        devices.clear(names.devices(self._node.node_id))
        self._save_keys(())
        self._unreachable = UnreachablePeers()

    def _bring_up(self, wireguard: WireGuard) -> bool:
        """Read, decide, apply. The guard comes first, so that nothing leaves in plaintext whatever fails after it.

        Returns whether the tunnels are at rest.
        """
        have = self._read_guarded()
        self._check_underlay()
        self._unreachable.note(have, now_ms())
        keys_problem = self._rotate_keys(have)
        call_again = self._handshakes.due(have.devices, now_ms())
        want = self._desired(have)
        steps = plan.plan(have, want, self._endpoints, call_again)
        private_keys = {key.public_key: key.private_key for key in self._rotation.keys}
        damage, self._built = find_damage(have, self._built), NO_TUNNELS
        devices.apply_steps(wireguard, steps, private_keys, guard(self._node, self._vnis()))
        self._built = want
        self._repairs.note(damage)
        for name in want.devices:
            wireguard.maintain(name)
        self._endpoints = plan.endpoints_after(self._endpoints, steps)
        if keys_problem:
            raise TunnelFault(keys_problem)
        return not steps and len(self._rotation.keys) <= 1 and not self._unreachable.awaits_any()

    def _read_guarded(self) -> TunnelState:
        """Read what is there, and put the guard in place if it is not."""
        wanted = guard(self._node, self._vnis())
        try:
            have = self._read()
            if not self._networks or have.guard == digest(wanted):
                return have
            guard_table.put(wanted)
        except (TunnelFault, OSError) as error:
            raise Unguarded(f"plaintext may not be blocked on encrypted networks here: {error}") from error
        return replace(have, guard=digest(wanted))

    def _read(self) -> TunnelState:
        try:
            have, dropped = devices.read(names.devices(self._node.node_id), self._wireguard)
            underlay_mtu = mtu_of(self._settings.data_address)
        except OSError as error:
            raise TunnelFault(f"cannot read the node's tunnels: {error}") from error
        self._node = replace(self._node, mtu=underlay_mtu)
        for note in dropped.since(self._dropped).notes():
            _log.warning("%s", note)
        self._dropped = dropped
        return have

    def _check_underlay(self) -> None:
        if not self._networks:
            return
        address, mtu = self._settings.data_address, self._node.mtu
        if not mtu:
            raise TunnelFault(
                f"no interface of this host has the data address {address}; set --data-path-addr to one that is there"
            )
        if mtu < limits.tunnel_underlay_mtu_min:
            raise TunnelFault(
                f"the interface with {address} has an MTU of {mtu}, and tunnels need "
                f"{limits.tunnel_underlay_mtu_min}; raise its MTU"
            )

    def _load_keys(self) -> None:
        """Load the keys before anything can fail: a peer that is told of no keys would drop its tunnel to this node."""
        if self._keys_loaded:
            return
        path = self._settings.keys
        loaded = keys.load(path)
        self._replace_keys = bool(loaded) and self._clock.is_before(self._day_ms(), keys.made_ms(path))
        self._use_keys(loaded)
        self._keys_loaded = True

    def _save_keys(self, saved: tuple[KeyPair, ...]) -> None:
        """Use these keys from now on. Peers are told of no key that is not on the disk."""
        keys.save(self._settings.keys, saved)
        self._use_keys(saved)

    def _use_keys(self, used: tuple[KeyPair, ...]) -> None:
        self._rotation.keys = used
        self._public_keys = tuple(key.public() for key in used)

    def _rotate_keys(self, have: TunnelState) -> str:
        """Rotate the keys that are due. The new ones are used only once they are saved.

        If they cannot be saved, the old ones stay in use; returns the reason, "" if all is well.
        """
        peers, in_use = self._peers(), self._rotation.keys
        if self._clock.was_set_back(self._day_ms(), now_ms()):
            self._replace_keys = True
        wanted = self._rotation.next_keys(
            peers,
            have,
            now_ms(),
            keys.make,
            replace_all=self._replace_keys,
            peers_known=bool(peers) or not self._networks,
        )
        try:
            if wanted != in_use:
                self._save_keys(wanted)
        except OSError as error:
            return f"cannot save the keys of this node's tunnels: {error}"
        for generation in {key.generation for key in wanted} - {key.generation for key in in_use}:
            _log.info("this node's tunnels have a key of generation %d", generation)
        if self._replace_keys and in_use:
            _log.warning(
                "this host's clock was set back: replaced the keys of its tunnels, which peers now ignore"
            )
        self._replace_keys = False
        return ""

    def _desired(self, have: TunnelState) -> TunnelState:
        if not self._networks:
            return NO_TUNNELS
        return desired(
            self._node, self._rotation.keys, self._peers(), self._vnis(), have, self._handshakes.should_call
        )

    def _peers(self) -> dict[str, PeerRow]:
        """Peers by node; if several networks name one, the row of the newest table counts."""
        found: dict[str, PeerRow] = {}
        for network in sorted(self._networks.values(), key=lambda each: each.version):
            found.update({row.node_id: row for row in network.peers})
        return found

    def _vnis(self) -> tuple[int, ...]:
        return tuple(sorted(network.vni for network in self._networks.values()))

    def _remove_foreign_devices(self) -> None:
        try:
            for name in devices.clear_others(names.devices(self._node.node_id)):
                _log.warning("removed tunnel %s: this host had another node id when it was made", name)
        except (CoveyError, OSError) as error:
            _log.error("cannot remove the tunnels that this host made under another node id: %s", error)

    def _repair(self) -> None:
        keys.save(self._settings.keys, self._rotation.keys)
        self._endpoints = {}
        self._converge()

    def _audit(self) -> AuditResult:
        have = self._read()
        want = self._desired(have)
        findings = audit_findings(plan.plan(have, want, self._endpoints), have)
        stored = keys.load(self._settings.keys)
        return AuditResult(
            1 + len(stored) + sum(1 + len(each.peers) for each in want.devices.values()) + len(want.routes),
            (*findings, *_key_findings(self._settings.keys, is_current=stored == self._rotation.keys)),
            notes=tuple(self._dropped.notes()),
        )


def _key_findings(path: Path, *, is_current: bool) -> Iterable[Finding]:
    if not is_current:
        yield Finding("key", str(path), "does not hold the keys in use")
    if path.exists() and path.stat().st_mode & 0o077:
        yield Finding("key", str(path), "is readable by users other than root")


_: type[Tunnels] = NodeTunnels

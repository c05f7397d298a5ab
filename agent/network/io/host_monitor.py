"""Checks this host periodically for problems that keep networks from working.

Once is not enough: other programs start later (a container engine whose firewall drops forwarded packets, a VPN with its
routes), and networks are added. What the kernel supports does not change, so it is tried out only once.

When a firewall is reloaded, it commonly deletes all tables first, ours as well, and may load old copies of them. Tools
that harden a host switch forwarding off. So our tables and the kernel settings are checked more often. So are our links,
with their addresses, routes and neighbours, but only if the kernel has notified us of a change. That period also limits
the rate of repairs, if another program keeps undoing them.
"""

import asyncio
import logging
import time
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from subprocess import SubprocessError

from covey import limits
from covey.errors import CoveyError
from covey.io import call_errors
from covey.io.waiting import aligned_s, within
from covey.model.quantity import rounded

from .. import names
from ..damage import find_damage
from ..desired.task import HALF_CLOSED_TIMEOUT
from ..firewall import Family
from ..host_problems import (
    HostProblem,
    HostRequirements,
    HostSurvey,
    Severity,
    find_problems,
    gateway_overlaps,
    half_closed_denied,
    interface_lost,
    neighbour_limits_denied,
    path_mtu_too_small,
    setting_changed,
    vxlan_from_tasks,
    vxlan_from_unknown,
    wrong_checksums,
)
from ..ops import EditTable, NetworkOperation, RemoveTable, ReplaceTable
from ..state import NODE, Netns
from . import dump, neighbour_limits, sysctl
from .conntrack_cleaner import RunOnThread
from .link_notifications import LinkNotifications
from .netns_channels import NetnsChannels
from .nftables import counters, readback
from .observe import bridge_filtered_families, macvlan_parents, observe_host_links, observe_tables
from .repair_log import RepairLog
from .rule_order import keep_first
from .survey import survey_host
from .underlay import ChecksumErrors, narrowest_path

FIREWALL_CHECK_S = 2.0  # how often a node checks its firewall tables, and that forwarding is on
CHECKSUM_ERRORS_MIN = 10  # packets with wrong checksums that tasks of a node receive before it reports them

_log = logging.getLogger(__name__)


@dataclass(slots=True)
class MonotonicCounter:
    """Adds up a firewall counter, which begins again at zero when its table is replaced."""

    total: int = 0
    last_read: int = 0
    grew_s: float = 0.0  # when it last did

    def add(self, count: int, now_s: float) -> None:
        """Take up what the counter says now."""
        if more := count - (self.last_read if count >= self.last_read else 0):
            self.grew_s = now_s
        self.total += more
        self.last_read = count

    def grew_recently(self, now_s: float) -> bool:
        """Tell whether anything was counted lately."""
        return self.total > 0 and now_s - self.grew_s < limits.dropped_sources_kept_s


class HostMonitor:
    """Logs each problem once, and again if it disappears and comes back.

    `requirements` gives what the networks need of the host now, and `have` what was built, by namespace. `host_changed`
    is called with the interfaces that there are, the families of which bridged frames are filtered, and whether
    something of ours is gone or changed.
    """

    def __init__(
        self,
        scratch: Path,
        channels: NetnsChannels,
        vxlan_port: int,
        requirements: Callable[[], HostRequirements],
        have: Callable[[], Mapping[str, Netns]],
        host_changed: Callable[[frozenset[str], frozenset[Family], bool], None],
        self_managed: Callable[[], Mapping[str, Netns]] = dict,
    ) -> None:
        self._self_managed = self_managed
        self._scratch = scratch
        self._channels = channels
        self._vxlan_port = vxlan_port
        self._requirements = requirements
        self._have = have
        self._host_changed = host_changed
        self._from_unknown, self._from_tasks = MonotonicCounter(), MonotonicCounter()  # dropped VXLAN packets
        self._bad_checksums, self._checksum_errors = MonotonicCounter(), ChecksumErrors()
        self._restored_s: dict[str, float] = {}  # kernel settings that another program changed, and when
        self._generation = 0  # of the host's firewall, unless another program has changed it
        self._notifications = LinkNotifications(channels)
        self._damage = list[str]()  # that is not repaired yet
        self.repairs = RepairLog()
        self._soon = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._logged: set[HostProblem] = set()
        self._missing: dict[str, str] | None = None  # kernel features, once they were tried out
        self._error = ""  # why the last check failed
        self._failure = ""  # why the networks could not be adapted
        # of the last check
        self.remarks: tuple[str, ...] = ()
        self.interfaces: tuple[str, ...] = ()

    def start(self, run: RunOnThread) -> None:
        """Check from now on, from time to time."""
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._check_periodically(run))

    def check_soon(self) -> None:
        """Check soon: there is something new that may conflict with the host."""
        self._soon.set()

    async def close(self, run: RunOnThread) -> None:
        """Stop checking."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
        await run(self._notifications.close)

    async def _check_periodically(self, run: RunOnThread) -> None:
        loop, due_s = asyncio.get_running_loop(), 0.0
        while True:
            await within(aligned_s(FIREWALL_CHECK_S), self._soon.wait())
            # Nobody awaits this task, so an error would end all checks and repairs without a word.
            with call_errors.contained("a check of this host's network"):
                if self._soon.is_set() or loop.time() >= due_s:
                    self._soon.clear()
                    due_s = loop.time() + limits.network_check_s
                    await run(self.check)
                    await run(self.check_mtu)
                    await run(self.check_rule_order)
                else:
                    await run(self._check_briefly)

    def _check_briefly(self) -> None:
        self.check_tables()
        self.check_settings()
        self.check_links()
        self._repair()
        self.check_mtu()
        self.check_rule_order()

    def check_rule_order(self) -> None:
        """Keep our routing rules before those that containers have added. Blocks for a moment."""
        for name, built in self._self_managed().items():
            try:
                if built.routing_rules:
                    keep_first(self._channels.rtnetlink(name), built.routing_rules)
            except OSError as error:
                self._channels.forget(name)
                _log.warning("task %s: its published ports may not answer beside a tunnel: %s", name, error)

    def note_applied(self, steps: Iterable[NetworkOperation]) -> None:
        """Count our own transactions on the host's firewall: after those alone, nothing needs to be read back."""
        on_tables = (each for each in steps if isinstance(each, ReplaceTable | EditTable | RemoveTable))
        self._generation += sum(each.netns == NODE for each in on_tables)

    def check_tables(self) -> None:
        """Note the firewall tables that another program has removed, changed or loaded. Blocks for a moment."""
        if (have := self._have().get(NODE)) is None:
            return
        try:
            generation = readback.generation(self._channels.netfilter(NODE))
            if generation == self._generation:
                return
            there = observe_tables(self._channels, NODE)
        except OSError as error:
            _log.warning("cannot list this host's firewall tables: %s", error)
            return
        self._generation, ours = generation, have.nft_states
        if wrong := sorted(name for name in {*there, *ours} if there.get(name) != ours.get(name)):
            self._damage.append(f"another program changed {', '.join(wrong)} in this host's firewall")

    def check_links(self) -> None:
        """Note what another program has removed of our links and their entries. Blocks for a moment."""
        if NODE not in (have := self._have()):
            return
        try:
            if self._notifications.may_have_changed(have[NODE]):
                self._damage += find_damage(observe_host_links(self._channels), have, self._self_managed())
        except OSError as error:
            self._notifications.close()  # so the next check reads them again
            _log.warning("cannot read this host's links: %s", error)

    def _repair(self) -> None:
        """Repair the damage that checks have found. If that fails, the next period tries again."""
        if self._damage and self._report(frozenset(self.interfaces), damaged=True):
            self.repairs.note(self._damage)
            self._damage = []

    def check_settings(self) -> None:
        """Restore the kernel settings that networks need, if another program has changed them."""
        _half_closed_timeout()  # it exists only once a table needs conntrack; `check` reports a refusal
        wanted = {
            path: value
            for path, value in self._have().get(NODE, Netns()).sysctls.items()
            if not _is_of_foreign_link(path)
        }
        changed = {
            path: wanted[path] for path, now in sysctl.read(None, wanted).items() if now != wanted[path]
        }
        if not changed:
            return
        try:
            sysctl.write(None, changed)
        except OSError as error:
            _log.warning("cannot restore kernel settings that another program has changed: %s", error)
        self._restored_s |= dict.fromkeys(changed, time.monotonic())
        self.check_soon()  # which reports it

    def check_mtu(self) -> None:
        """Build the networks again if their interface now takes smaller packets.

        A larger MTU is no reason to: hosts get it one by one, and the others would drop the packets.
        """
        needed = self._requirements()
        try:
            link_mtu = dump.mtu_for_tasks(self._channels.rtnetlink(NODE), needed.vtep) if needed.mtu else 0
        except OSError as error:
            _log.warning("cannot read the MTU of this host's interface: %s", error)
            return
        if 0 < link_mtu < needed.mtu:
            _log.warning(
                "the interface's MTU has dropped from %d to %d; adjusting the networks", needed.mtu, link_mtu
            )
            self._report(frozenset(self.interfaces), damaged=True)

    def check(self) -> None:
        """Check everything, and log new problems. Blocks for some milliseconds."""
        try:
            vtep = self._requirements().vtep
            survey = survey_host(self._scratch, self._vxlan_port, self._missing, vtep)
            interfaces = macvlan_parents(self._channels)
            self.interfaces = tuple(sorted(interfaces))
            problems = [*self._find_problems(survey), *self._changed_settings(), *self._dropped_vxlan()]
            problems += [*self._wrong_checksums(), *_neighbour_limits(), *_half_closed_timeout()]
        except (OSError, SubprocessError) as error:
            if str(error) != self._error:
                _log.warning("cannot check this host for problems with networks: %s", error)
            self._error = str(error)
            return
        self._missing, self._error = survey.missing, ""
        for problem in problems:
            if problem not in self._logged:
                level = logging.ERROR if problem.severity is Severity.ERROR else logging.WARNING
                _log.log(level, "%s: %s", problem.subject, problem.text)
        self._logged = set(problems)
        self.remarks = tuple(str(problem) for problem in problems)
        self._report(interfaces)

    def _report(self, interfaces: frozenset[str], *, damaged: bool = False) -> bool:
        self.check_settings()  # first, because a new plan would restore them without a word
        try:
            self._host_changed(interfaces, bridge_filtered_families(), damaged)
        except (CoveyError, OSError) as error:
            if str(error) != self._failure:
                _log.warning("cannot adapt the networks to what has changed on this host: %s", error)
            self._failure = str(error)
            return False
        self._failure = ""
        return True

    def _find_problems(self, survey: HostSurvey) -> list[HostProblem]:
        needed = self._requirements()
        survey = survey if needed.has_plain else replace(survey, vxlan_drops=())
        problems = find_problems(survey, needed.subnets, self._vxlan_port, needed.ingress)
        for interface, network in needed.parents.items():
            if interface not in self.interfaces:
                problems.append(interface_lost(interface, network))
        problems += gateway_overlaps(needed.gateway, survey.routes)
        if needed.mtu and (narrow := narrowest_path(needed.peers)) and narrow[0] < needed.mtu:
            problems.append(path_mtu_too_small(narrow[1], narrow[0], needed.mtu))
        return problems

    def _dropped_vxlan(self) -> list[HostProblem]:
        """Problems with VXLAN packets that were dropped, as long as some were dropped lately."""
        dropped = counters.read_dropped_vxlan(self._channels.netfilter(NODE))
        problems, now_s = [], time.monotonic()
        self._from_unknown.add(dropped.from_unknown, now_s)
        self._from_tasks.add(dropped.from_tasks, now_s)
        nodes = self._requirements().peers  # one that has just joined may probe before the tables name it
        if senders := [each for each in dropped.senders if each not in nodes]:
            problems.append(vxlan_from_unknown(rounded(self._from_unknown.total), senders))
        if self._from_tasks.grew_recently(now_s):
            problems.append(vxlan_from_tasks(rounded(self._from_tasks.total)))
        return problems

    def _wrong_checksums(self) -> list[HostProblem]:
        tasks = [each for each in self._have() if names.is_task_netns(each)]
        paths = [path for each in tasks if (path := self._channels.path(each)) is not None]
        now_s = time.monotonic()
        self._bad_checksums.add(self._checksum_errors.read(paths), now_s)
        total = self._bad_checksums.total
        if total < CHECKSUM_ERRORS_MIN or not self._bad_checksums.grew_recently(now_s):
            return []
        return [wrong_checksums(rounded(total))]

    def _changed_settings(self) -> list[HostProblem]:
        now_s = time.monotonic()
        lately = (
            path for path, at_s in self._restored_s.items() if now_s - at_s < limits.restored_setting_shown_s
        )
        return [setting_changed(path.replace("/", ".")) for path in sorted(lately)]


def _is_of_foreign_link(path: str) -> bool:
    """Tell whether a setting belongs to a link of the host, which another program may manage."""
    parts = path.split("/")
    return len(parts) == 5 and parts[3] != "all" and not names.link_is_ours(NODE, parts[3])


def _half_closed_timeout() -> list[HostProblem]:
    """Raise how long conntrack remembers half-closed connections, and never lower it; a problem if that is refused."""
    try:
        now = sysctl.read(None, [HALF_CLOSED_TIMEOUT]).get(HALF_CLOSED_TIMEOUT)
        if now is not None and int(now) < limits.half_closed_s:
            sysctl.write(None, {HALF_CLOSED_TIMEOUT: str(limits.half_closed_s)})
    except OSError as error:
        return [half_closed_denied(HALF_CLOSED_TIMEOUT.replace("/", "."), str(error.strerror))]
    return []


def _neighbour_limits() -> list[HostProblem]:
    """Raise the kernel's limits on neighbours, each time, since other programs set them too; a problem if that is
    refused.
    """
    refused = neighbour_limits.raise_neighbour_limits()
    return [neighbour_limits_denied(refused)] if refused else []

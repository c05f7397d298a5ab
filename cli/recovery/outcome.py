"""How the replacement of a server has ended: each service, the age of its data, and what is left to do. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from covey.client.remote_address import RemoteAddress
from covey.client.views import ServiceDetail
from covey.derived.recovery_plan import RecoveryPlan
from covey.model.cluster.pause import RESUME_COMMAND, paused_work
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.objects import Cluster, Node
from covey.model.quantity import ago
from covey.model.routing.address_records import NONE, addresses_of
from covey.model.specs import ServiceSpec
from covey.wording.text import table

from .step_order import volume_names, with_dependencies

_FAILED = "its restore has failed; correct the cause above, and run this command again"


@dataclass(frozen=True)
class RecoveryOutcome:
    """The cluster on its new `node`. `restored_ns` has the moment of each restored slot's data.

    `left` are the plans as they are after the restores, of which those of some slots have `failed`. `not_running` names
    the awaited services that have not come up.
    """

    cluster: Cluster
    node: Node
    services: Sequence[ServiceDetail]
    restored_ns: Mapping[str, int] = field(default_factory=dict[str, int])
    left: Sequence[RecoveryPlan] = ()
    failed: Collection[str] = ()
    not_running: Collection[str] = ()

    @cached_property
    def _specs(self) -> dict[str, ServiceSpec]:
        return {each.service.name: each.stable.spec for each in self.services}

    @cached_property
    def _lacking(self) -> dict[str, list[str]]:
        """By service: what brings back the data that it still lacks."""
        slots = dict.fromkeys(self.failed, "")
        for plan in self.left:
            slots |= {slot: each.skipped for each in plan.switches for slot in each.slots}
            slots |= {each.slot: each.skipped for each in plan.steps if not each.is_note}
        found = dict[str, list[str]]()
        for slot, text in slots.items():
            name = _service_of(slot)
            is_one = self._specs.get(name, ServiceSpec()).mode.replicas <= 1
            found.setdefault(name, []).append(f"{'' if is_one else f'{slot}: '}{text or _FAILED}")
        return found

    def _held_by(self, name: str) -> list[str]:
        """Name the other services that lack data, and which this one depends on."""
        return sorted((with_dependencies([name], self._specs) - {name}) & self._lacking.keys())

    @property
    def awaited(self) -> list[ServiceDetail]:
        """The services that are meant to run now, and have all that they need for it."""
        return [
            each
            for each in self.services
            if not (each.service.stopped or each.stable.spec.mode.kind.job or each.stable.spec.one_off)
            and not (each.service.name in self._lacking or self._held_by(each.service.name))
        ]

    @property
    def is_whole(self) -> bool:
        """Whether all services have their data, and run."""
        return not (self._lacking or self.not_running)

    def text(self, login: RemoteAddress, now_ns: int) -> str:
        """Say how to reach the cluster, and what holds for all of it. The table is last."""
        lines = [
            "",
            f"Cluster {self.cluster.id} runs on {login.name}. To use it:",
            "",
            f"    export COVEY_HOST={login}",
            "",
        ]
        if self.cluster.is_paused:
            work = " and ".join(paused_work(self.cluster)) or "backups and notifications"
            lines += [f"As in a drill, {work} stay paused. Once the old server is gone: {RESUME_COMMAND}", ""]
        if self.cluster.spec.autolock:
            lines += ["Autolock is on, with the key of the saved state; `covey unlock-key` shows it.", ""]
        rows = [
            (name, self._data(name, now_ns), "; ".join(self._to_do(each, login)) or "nothing")
            for each in sorted(self.services, key=lambda each: each.service.name)
            if not self._specs[name := each.service.name].one_off or self._data(name, now_ns) != "-"
        ]
        return "\n".join([*lines, table(("SERVICE", "DATA FROM", "LEFT TO DO"), rows)])

    def _data(self, name: str, now_ns: int) -> str:
        """A service without a restore of its own has the data of those that share its volumes."""
        if name in self.not_running and any(e.awaited_data for e in self.services if e.service.name == name):
            return "missing"
        volumes = volume_names(self._specs[name])
        sharing = [other for other, spec in self._specs.items() if volumes & volume_names(spec)]
        for names in ([name], sharing):
            if not self._lacking.keys().isdisjoint(names):
                return "missing"
            if moments := [ns for slot, ns in self.restored_ns.items() if _service_of(slot) in names]:
                return ago(min(moments), now_ns) or "-"
        return "-"

    def _to_do(self, detail: ServiceDetail, login: RemoteAddress) -> Iterator[str]:
        name = detail.service.name
        yield from self._lacking.get(name, ())
        notes = (e for plan in self.left for e in plan.steps if e.service == name and e.is_note)
        yield from (each.skipped for each in notes)
        if name not in self._lacking and (others := self._held_by(name)):
            yield f"it depends on {listed(others)}, whose data is missing"
        if detail.service.stopped and not detail.stable.spec.one_off:
            yield f"it is stopped; to start it: covey service start {name}"
        if name in self.not_running:
            yield f"it does not run; see above, and `covey service why {name}`"
        if not self.cluster.is_paused:
            yield from self._names_to_point(detail.stable.spec, login)

    def _names_to_point(self, spec: ServiceSpec, login: RemoteAddress) -> Iterator[str]:
        hosts = list(dict.fromkeys(each.host for each in spec.endpoint.routes))
        records, addresses = self.cluster.address_records, addresses_of(self.node)
        names = (
            {each.name for each in records.names}
            if records and self.node.spec.dns_address != NONE
            else set[str]()
        )
        kept = [each for each in hosts if not names.isdisjoint((each, f"*.{each.partition('.')[2]}"))]
        if kept and not addresses:
            name = NodeNames([self.node]).typed(self.node.id)
            yield f"give the public address for {listed(kept)}: covey node update --dns-address ADDRESS {name}"
        if others := [each for each in hosts if each not in kept]:
            yield f"point {listed(others, len(others))} at {listed(addresses) or login.name}"


def _service_of(slot: str) -> str:
    return slot.rpartition(".")[0]


def silent_nodes_text(login: RemoteAddress, silent: Sequence[Node], nodes: Sequence[Node]) -> str:
    """Say why the replacement of a server stops at a state with several nodes, and how it goes on."""
    names = NodeNames(nodes)
    typed = listed(sorted(names.typed(each.id) for each in silent), len(silent))
    return (
        "the state is restored, but no data yet: the cluster had several nodes, and one that has survived may have "
        f"newer data than the backups. Nothing has been heard from {typed}.\n"
        "If a manager has survived, discard this host and go on there: `covey cluster status` says how. Otherwise:\n"
        f"  1. export COVEY_HOST={login}\n"
        "  2. On each host that has survived, run the command that `covey join-token worker` prints.\n"
        "  3. Only then remove each node that is lost: covey node rm --force NODE\n"
        "  4. Run this command again. It restores the data of the removed nodes."
    )

"""Compares what scaling does to the copies of a service's volumes with what was reported. It judges by the disks alone.

Only a change that was made at rest, and has had its whole effect, is judged.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from covey.model.objects import Node
from covey.model.risks import Risk, RiskKind
from covey.model.specs import ServiceSpec
from tests.sim.checkers import InvariantViolation
from tests.sim.files import stack
from tests.sim.files.disks import FILE_SERVER, Place
from tests.sim.operations.told import find_service

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld

REPLICA_KINDS = (RiskKind.SPLIT_VOLUME, RiskKind.LEFT_COPY)
Places = dict[tuple[str, str], dict[int | str, Place]]
"""By service and path: the copy that each slot writes to."""


class ReplicaFiles:
    def __init__(self, world: "FilesWorld") -> None:
        self.world = world
        self._before: Places = {}
        self._risks: Sequence[Risk] = ()

    def written_places(self) -> Places:
        """Find the named local volumes of the services that run as they were asked to."""
        found: Places = defaultdict(dict)
        for each in self.world.containers.running.values():
            spec = each.revision.spec
            common = {
                e.target
                for e in spec.task.container.mounts
                if not e.source.startswith("/") and "{{" not in e.source
            }
            for path, at in self.world.mounted(each).items():
                if path in common and at.writes and at.place.host != FILE_SERVER:
                    found[spec.name, path][each.task.slot or each.node] = at.place
        return {key: places for key, places in found.items() if self.world.running_as_asked(key[0])}

    def on_change(self, before: Places, risks: Sequence[Risk]) -> None:
        self._before, self._risks = before, risks

    def at_rest(self, *, is_undisturbed: bool) -> None:
        now = self.written_places() if is_undisturbed else {}
        for key in sorted(now.keys() & self._before.keys()):
            self._judge(*key, self._before[key], now[key])
        self.on_change({}, ())

    def _has_given_up_waiting(self, spec: ServiceSpec, slots: Collection[int | str]) -> bool:
        """Whether one of these slots would have its own copy, had that node come back within its data wait."""
        world = self.world
        own = (e.task for e in world.containers.running.values() if e.revision.spec.name == spec.name)
        missing = (each.missing_data for each in own if each.slot in slots)
        nodes = (world.tables.get(Node, each.node_id) for each in missing if each)
        return any(each and stack.allows(spec, world.host_of(each.id)) for each in nodes)

    def _judge(
        self, name: str, path: str, before: dict[int | str, Place], now: dict[int | str, Place]
    ) -> None:
        service = find_service(self.world.tables, name)
        assert service is not None, "it runs"
        spec, had, has = (
            self.world.history.revisions[service.revision_id].spec,
            set(before.values()),
            set(now.values()),
        )
        told = {each.kind: each.text for each in self._risks if (each.service, each.path) == (name, path)}
        sharing = spec.task.placement.volume_sharing
        # As with a drained worker, it may still happen: nothing warns when a drained manager becomes active.
        may_spread = spec.mode.kind.everywhere and any(stack.allows(spec, e) for e in self.world.managers)
        may_spread = may_spread or self._has_given_up_waiting(spec, now.keys() - before.keys())
        if RiskKind.SPLIT_VOLUME in told and ((len(has) < 2 and not may_spread) or sharing == "separate"):
            raise InvariantViolation(f"a false alarm: {told[RiskKind.SPLIT_VOLUME]}")
        if RiskKind.LEFT_COPY in told and (had <= has or sharing == "separate"):
            raise InvariantViolation(f"a false alarm: {told[RiskKind.LEFT_COPY]}")
        self.world.surprises.seen.update(each.name for each in told if each in REPLICA_KINDS)
        if (
            told
            or sharing
            or stack.is_server(spec)
            or not had & has
            or not all(isinstance(e, int) for e in before)
        ):
            return
        if len(before) == 1 and len(has) > 1:
            raise InvariantViolation(
                f"{name} has split {path} into {sorted(map(str, has))}, and nobody was told"
            )
        running = self.world.containers.running.values()
        mounted = {at.place for each in running for at in self.world.mounted(each).values()}
        left = {place for slot, place in before.items() if slot not in now} - mounted
        if left and not spec.mode.kind.everywhere:
            raise InvariantViolation(f"{name} has left {min(left)}, and nobody was told")

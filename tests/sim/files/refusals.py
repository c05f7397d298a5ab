"""Compares the changes of services with the risks that the operator was told of. It judges by the numbered writes.

* A change that takes written data away from a path, keeps a service off it, or changes its scope, has a risk.
* A change that leaves mounts, placement and replicas as they are has none, unless a database gets an earlier image.
* Until a database's new image has run, a further one is compared with the last that did, and with its mounts.
"""

import math
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from covey.model.risks import Risk, RiskKind
from covey.model.specs import Mount, ServiceSpec
from tests.sim.checkers import InvariantViolation
from tests.sim.files import stack
from tests.sim.files.places import Rows
from tests.sim.files.writes import Data

if TYPE_CHECKING:
    from tests.sim.files.world import FilesWorld


class Refusals:
    """Collects the changes that a command brings about, and judges them once its answer is known."""

    def __init__(self, world: "FilesWorld") -> None:
        self.world = world
        self._asked: dict[str, ServiceSpec] = {}  # by name, also of removed services
        self._earlier: dict[str, ServiceSpec | None] = {}  # what was asked before that
        self._harms: list[tuple[str, str]] = []  # service, and what its change does
        self._are_ordinary: list[bool] = []
        self._with_other_image: set[str] = set()
        self._left: set[tuple[str, Data, Rows]] = set()  # by which service, and after which writes

    def on_change(
        self, spec: ServiceSpec, *, is_new: bool, undoes_failure: bool, stable: ServiceSpec | None
    ) -> None:
        """If the change begins a trial, the tasks beside its canaries get the spec `stable`."""
        earlier, self._earlier[spec.name] = self._earlier.get(spec.name), self._asked.get(spec.name)
        targets = {mount.target for each in (spec, earlier or spec) for mount in each.task.container.mounts}
        before, self._asked[spec.name] = self._asked.get(spec.name), spec
        keeps_mounts = stable is None or stable.task.container.mounts == spec.task.container.mounts
        is_same = before is not None and _placed(before) == _placed(spec)
        ran = _sources(self._last_to_run(before or spec, spec))
        self._are_ordinary.append(not is_new and is_same and keeps_mounts and ran == _sources(spec))
        if before is not None and before.task.container.image != spec.task.container.image:
            self._with_other_image.add(spec.name)
        for mount in before.task.container.mounts if before else ():
            if is_new and self.world.is_on_server(mount.source):
                continue  # by ADR 79, only its bindings outlive a service, and a file server's volume has none
            if undoes_failure and mount.target not in targets:
                continue  # the update that is rolled back has added this mount
            if not is_new and mount.source != ran.get(mount.target) == _sources(spec).get(mount.target):
                continue  # it goes back from a mount that it has not used
            for data in self._written(before, mount):
                if is_new and (spec.name, data, data.writes) in self._left:
                    continue  # it was told so once, and has not written since
                self._harms += ((spec.name, each) for each in self._find_harms(before, spec, mount, data))

    def _last_to_run(self, before: ServiceSpec, spec: ServiceSpec) -> ServiceSpec:
        last = self.world.ledger.last_writers.get(spec.name, before)
        is_skipped = before.task.container.image not in (last.task.container.image, spec.task.container.image)
        return last if is_skipped and stack.is_server(spec) else before

    def _written(self, spec: ServiceSpec, mount: Mount) -> list[Data]:
        """List the data that the replicas of a service have written by a mount, and that still exists."""
        writes, names = self.world.ledger, {stack.source_in(mount, slot + 1): slot + 1 for slot in range(3)}
        if mount.read_only or (mount.source.startswith("/") and not stack.is_held_by_folders(spec)):
            return []
        found = [
            each for each in writes.homes.values() if each.place.source in names and not each.is_set_aside
        ]
        if not (spec.mode.kind.everywhere or mount.source.startswith(stack.ON_SERVER)):
            slots = (
                key for key in writes.held if key.service == spec.name and key.slot <= spec.mode.replicas
            )
            held = [writes.held[key].data for key in slots if key.name in names]
            found = [each for each in found if each in held]
        return [e for e in found if e.is_reported and spec.name in e.writers and not e.may_leave]

    def _find_harms(self, before: ServiceSpec, spec: ServiceSpec, mount: Mount, data: Data) -> Iterator[str]:
        sources = _sources(spec)
        if (path := data.writers[spec.name]) != mount.target and sources.get(path) == mount.source:
            return  # the data stays at the path at which it was last written
        if sources.get(mount.target) != mount.source:
            if self._is_prepared(sources.get(mount.target)):
                return
            self._left.add((spec.name, data, data.writes))
            yield f"leaves {data.place} at {mount.target}"
        elif data.place.is_on_server or data.place.is_folder:
            return
        elif before.mode.kind is not spec.mode.kind:
            yield f"changes the scope of {data.place}"
        elif not self._keeps_slot(spec, data) or self.world.wait_ms(spec) < math.inf:
            return
        elif stack.allows(before, data.place.host) and not stack.allows(spec, data.place.host):
            yield f"is kept off {data.place}"

    def _is_prepared(self, source: str | None) -> bool:
        """Whether the only files of a name are from a restore, and no slot has them."""
        ledger = self.world.ledger
        found = [each for each in ledger.homes.values() if each.place.source == source and each.writes]
        is_held = any(each.data in found for each in ledger.held.values())
        return len(found) == 1 and found[0].is_restored and not is_held

    def _keeps_slot(self, spec: ServiceSpec, data: Data) -> bool:
        held = (key for key, each in self.world.ledger.held.items() if each.data is data)
        slots = (key.slot for key in held if key.service == spec.name)
        return not spec.mode.kind.everywhere and any(each <= spec.mode.replicas for each in slots)

    def judge(self, risks: Sequence[Risk] = (), *, is_of_specs: bool = False) -> None:
        """Judge the changes since the last call. With `is_of_specs`, they are all that `risks` can be about."""
        harms, are_ordinary, self._harms, self._are_ordinary = self._harms, self._are_ordinary, [], []
        for service, harm in harms:
            if service not in {each.service for each in risks}:
                raise InvariantViolation(f"{service} {harm}, and that was not refused")
        with_other_image, self._with_other_image = self._with_other_image, set()
        risks = [
            e for e in risks if e.kind is not RiskKind.EARLIER_IMAGE or e.service not in with_other_image
        ]
        if risks and is_of_specs and all(are_ordinary):
            raise InvariantViolation(f"an ordinary change has a risk: {risks[0].text}")


def _sources(spec: ServiceSpec) -> dict[str, str]:
    return {each.target: each.source for each in spec.task.container.mounts}


def _placed(spec: ServiceSpec) -> tuple[object, ...]:
    return spec.task.container.mounts, spec.task.placement, spec.mode

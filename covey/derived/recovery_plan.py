"""The plan of `covey node recover` and `covey service recover`."""

from msgspec import Struct

from covey.model.objects import SwitchRecord
from covey.model.volume_moves import PlannedMove


class RecoveryStep(Struct, frozen=True):
    """What is done for one slot. `place` is as in `BackupSource`.

    It gets the `backups` (`SERIES:BACKUP`) on a node. The oldest of them is from `backup_at_ns`. With `force`, they
    replace files there, and the services in `stop` are stopped meanwhile.

    If it is `skipped`, that text says why, and what people can do. With `is_note`, nobody has to do anything.
    `warnings` name the copies that are newer than the backups.

    With a `switch_id`, an earlier switch has left it undone, and the leader carries it out from a record with that id.
    """

    service: str = ""
    place: str = ""
    backups: tuple[str, ...] = ()
    backup_at_ns: int = 0
    node_id: str = ""
    node_name: str = ""
    force: bool = False
    stop: tuple[str, ...] = ()
    skipped: str = ""
    is_note: bool = False
    warnings: tuple[str, ...] = ()
    switch_id: str = ""

    @property
    def slot(self) -> str:
        """The name of the slot."""
        return f"{self.service}.{self.place[:12]}"


class RecoverySwitch(Struct, frozen=True):
    """A move to the standbys of some slots, on the node `node_name`. If it is `skipped`, that text says why.

    If the standbys were late at the time of the loss, `late_ns` is how far they were behind.
    """

    move: PlannedMove = PlannedMove()
    slots: tuple[str, ...] = ()
    node_name: str = ""
    skipped: str = ""
    warnings: tuple[str, ...] = ()
    late_ns: int = 0


class RecoveryPlan(Struct, frozen=True):
    """The switches for a lost node, and then the steps in their order. `node` is its name, as people type it.

    `down_at_ns` is 0 if the node was removed, or if it is up and has only lost a volume.
    """

    node: str = ""
    is_removed: bool = False
    is_manager: bool = False
    steps: tuple[RecoveryStep, ...] = ()
    switches: tuple[RecoverySwitch, ...] = ()
    down_at_ns: int = 0


def effects_of(plan: RecoveryPlan) -> list[tuple[object, ...]]:
    """Return what a confirmation of a plan covers: neither times, nor ids, nor the chosen nodes."""
    switches = ((e.slots, e.move.volumes, bool(e.skipped), len(e.warnings)) for e in plan.switches)
    steps = ((e.slot, e.backups, e.force, e.stop, bool(e.skipped), len(e.warnings)) for e in plan.steps)
    return [*switches, *steps]


def record_of(plan: RecoveryPlan, switch: RecoverySwitch) -> SwitchRecord:
    """Return the record of a planned switch, without its restores."""
    move = switch.move
    return SwitchRecord(
        move.id,
        from_node_id=move.from_node_id,
        to_node_id=move.to_node_id,
        volumes=move.volumes,
        service_ids=move.service_ids,
        equal_at_ns=move.equal_at_ns,
        slots=switch.slots,
        from_node_name=plan.node,
        to_node_name=switch.node_name,
        down_at_ns=plan.down_at_ns,
    )

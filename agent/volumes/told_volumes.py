"""The volumes that the managers have told this node, and what they allow it to mount, save or send. Pure."""

from collections.abc import Collection, Iterable, Sequence

from msgspec.structs import replace

from covey.errors import FailedPrecondition, Unavailable
from covey.model.assignments import ReportedVolume
from covey.model.objects import Meta, Volume, VolumeMark
from covey.model.states import VolumeFault, VolumeState
from covey.model.volume_history import branch_of
from covey.model.volume_marks import fault_of, retiring
from covey.model.volume_states import USABLE

from .volume_errors import VolumeAwaited, VolumeLost

_FAULTS = {
    VolumeFault.VANISHED: "has vanished from this node",
    VolumeFault.REPLACED: "has been replaced by other files on this node",
    VolumeFault.GONE_BACK: "has older files on this node than it had before, as from an old disk",
}
_STATES = {
    VolumeState.BUSY: "is being moved or restored",
    VolumeState.MISSING: "was found missing",
    VolumeState.IN_DOUBT: "may be older than a copy on another node",
    VolumeState.OLD: "has been superseded by other files",
}


def without_stamp(volume: Volume) -> Volume:
    """Return a volume without what changes each minute."""
    return replace(volume, stamp=0, meta=Meta(created_at_ns=volume.meta.created_at_ns))


class ToldVolumes:
    """The volumes and folders of one version of the assignments. It never changes, so threads may read it.

    They are `current` if a cluster that stores volumes has sent them since the agent's start. Those on the agent's disk
    may be as old as the volumes themselves, so they only say which names have to wait.
    """

    def __init__(self, volumes: Iterable[Volume] = (), *, is_current: bool = False) -> None:
        self.is_current = is_current
        self.by_id = {each.id: each for each in volumes}
        self.by_name = dict[str, list[Volume]]()
        for each in self.by_id.values():
            self.by_name.setdefault(each.name, []).append(each)

    def named(self, name: str) -> Sequence[Volume]:
        """Return the volumes of a name."""
        return self.by_name.get(name, ())

    def in_use(self, name: str) -> Volume | None:
        """Return the volume of a name that is not old."""
        return next((each for each in self.named(name) if each.state is not VolumeState.OLD), None)

    def may_go_back_to(self, name: str, mark: VolumeMark | None) -> bool:
        """Tell whether a restore that has not ended has replaced the files with this mark. Its undo needs them."""
        if (volume := self.in_use(name)) is None or mark is None or not volume.forks:
            return False
        is_unfinished = volume.awaits_dump or bool(volume.operation and volume.operation.undo)
        return is_unfinished and branch_of(volume.forks[-1].left) == branch_of(mark)

    def is_superseded(self, name: str, volume_ids: Collection[str]) -> bool:
        """Tell whether the directory that a task has of a name is old, as after a switch to its standby."""
        own = [each for each in self.named(name) if each.id in volume_ids] or self.named(name)
        return bool(own) and all(each.state is VolumeState.OLD for each in own)

    def without(self, ids: Collection[str]) -> "ToldVolumes":
        """Return the same without some volumes."""
        kept = (each for each in self.by_id.values() if each.id not in ids)
        return ToldVolumes(kept, is_current=self.is_current) if ids else self

    def require_known(self, volume_ids: Collection[str]) -> None:
        """Refuse a task that was assigned with a volume which this node was not told."""
        if unknown := [id for id in volume_ids if id not in self.by_id]:
            raise Unavailable(
                f"its volume or folder with the id {unknown[0]} is no longer on this node; see `covey volume ls`"
            )

    def for_mount(
        self, name: str, volume_ids: Collection[str], directory: ReportedVolume | None
    ) -> Volume | None:
        """Return the volume that a task gets with the directory of a name; None if it is known only by the name.

        Raises `VolumeLost` or `VolumeAwaited` if the task has to wait.
        """
        told = self.named(name)
        if (volume := next((each for each in told if each.id in volume_ids), None)) is None:
            volume = self.in_use(name)
            volume = None if volume is None or volume.is_remote else volume
        if not self.is_current:
            if volume is not None:
                raise VolumeAwaited(f"no manager has confirmed volume {name} since this node's agent started")
            return None
        if directory is not None and retiring(told, directory):
            raise VolumeAwaited(f"the old files of volume {name} have yet to go to the trash")
        if volume is None or (directory is not None and directory.lost):  # the node's own error says more
            return volume
        if fault := fault_of(volume, directory, told):
            raise VolumeLost(name, problem=_FAULTS[fault])
        if volume.state not in USABLE:
            raise VolumeLost(name, problem=_STATES[volume.state])
        return volume

    def require_expected(self, name: str, expected: VolumeMark, directory: ReportedVolume | None) -> None:
        """Refuse a call unless the directory has the id and generation that it expects, and no lower stamp."""
        volume = self.by_id.get(expected.id) if self.is_current else None
        volume = volume or Volume(expected.id, is_marked=True)
        volume = replace(
            volume, state=VolumeState.READY, generation=expected.generation, stamp=expected.stamp
        )
        if fault := fault_of(volume, directory):
            raise VolumeLost(name, problem=_FAULTS[fault])
        mark = directory.mark if directory else None
        if mark is not None and mark.id == expected.id and mark.generation > expected.generation:
            raise FailedPrecondition(f"volume {name} has just been restored on this node; try again")

"""What the agents of a `PlannerCluster` do with volumes: they mark, compare, retire and report their directories."""

from collections import defaultdict
from collections.abc import Iterable

from msgspec.structs import replace

from covey.derived.bindings import mounts_of
from covey.feature_level import FEATURE_LEVEL
from covey.model.assignments import ReportedVolume, VolumeReport
from covey.model.nodes.past_agents import has_reported_volumes
from covey.model.objects import Node, Task, Volume, VolumeMark
from covey.model.states import TaskState
from covey.model.volume_marks import compared, fault_of, retiring
from covey.model.volume_states import OLD, has_directory
from covey.model.volumes import is_folder
from manager.store.draft import Draft
from manager.store.view import BY_NODE, BY_PLACE, View
from manager.volumes import reports
from manager.volumes.upgrade import is_migrated


class NodeDisks:
    """The directories of all nodes. Those of an older release have no marks."""

    def __init__(self) -> None:
        self.disks = defaultdict[str, dict[str, ReportedVolume]](dict)  # by node and name
        self.trash = defaultdict[str, list[ReportedVolume]](list)  # what each node has retired
        self.removed_ids = set[str]()
        self._sent = dict[str, tuple[VolumeReport, list[Volume]]]()

    def has(self, view: View, node: Node, name: str, now_ns: int) -> bool:
        """Tell whether a task may mount a name. The directory is created if it should be."""
        disk, told = self.disks[node.id], _told(view, node, view.find(Volume, BY_PLACE, (node.id, name)))
        directory = disk.get(name)
        if directory is not None and retiring(told, directory) is not None:
            return False
        if any(fault_of(each, directory) for each in told if each.state is not OLD):
            return False
        disk.setdefault(name, ReportedVolume(name, created_ns=now_ns))
        return True

    def write_to(self, node_id: str, name: str) -> None:
        """A task writes to a volume, so its stamp rises."""
        if (directory := self.disks[node_id].get(name)) is not None:
            mark = directory.mark and replace(directory.mark, stamp=directory.mark.stamp + 1)
            self.disks[node_id][name] = replace(directory, used=True, is_written=True, mark=mark)

    def report(self, draft: Draft, node: Node, now_ns: int, *, always: bool = False) -> None:
        """Follow the assignments of a node, and report its directories if they or the assignments have changed."""
        if not has_reported_volumes(node):
            return
        disk, told = self.disks[node.id], _told(draft, node, draft.find(Volume, BY_NODE, node.id))
        for name in sorted({each.name for each in told} & set(disk)):
            self._follow(draft, node, name, [each for each in told if each.name == name])
        report = VolumeReport(tuple(replace(e, mark=e.mark or VolumeMark()) for e in disk.values()))
        if _is_upgraded(draft, node):
            report = compared(report, told, self.removed_ids)
        else:
            report = VolumeReport(tuple(replace(each, mark=None, is_written=False) for each in disk.values()))
        if (
            always
            or self._sent.get(node.id, (VolumeReport(), []))[0].volumes != report.volumes
            or (told and self._sent.get(node.id) != (report, told))
        ):
            reports.write_report(draft, node.id, report, now_ns=now_ns)
            self._sent[node.id] = report, told

    def _follow(self, view: View, node: Node, name: str, told: list[Volume]) -> None:
        disk = self.disks[node.id]
        directory = replace(disk[name], mark=disk[name].mark or VolumeMark())
        if (old := retiring(told, directory)) is not None:
            tasks = (task for task, _ in mounts_of(view, old, view.find(Task, BY_NODE, node.id)))
            if not any(each.status.state >= TaskState.READY for each in tasks):
                self.trash[node.id].append(disk.pop(name))
            return
        for volume in sorted(told, key=lambda each: each.state is OLD):
            if volume.retirement is None and not fault_of(volume, directory):
                mark = directory.mark or VolumeMark()
                if mark.id != volume.id:
                    disk[name] = replace(directory, mark=VolumeMark(volume.id, volume.generation, mark.stamp))
                return


def _is_upgraded(view: View, node: Node) -> bool:
    return node.description.feature_level >= FEATURE_LEVEL and is_migrated(view)


def _told(view: View, node: Node, volumes: Iterable[Volume]) -> list[Volume]:
    found = list(volumes) if _is_upgraded(view, node) else []
    named = (each for each in found if not is_folder(each.name))
    return [each for each in named if each.state is not OLD or each.retirement or has_directory(each)]

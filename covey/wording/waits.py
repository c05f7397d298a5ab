"""Words why a task waits for its data (`covey.derived.waits`), for its status."""

from collections.abc import Collection

from covey.derived.bindings import home_of
from covey.derived.copy_advice import best_ways, earlier_backup, older_files, survivors
from covey.derived.known_copies import KnownCopies
from covey.derived.lost_data import for_writer
from covey.derived.waits import WaitForData, Waits, empty_advice, keeping_advice, older_advice
from covey.derived.wanted_volumes import WaitCause
from covey.model.names import listed, node_name
from covey.model.objects import Advice, MissingData, Node, Task, Volume
from covey.model.quantity import duration_text
from covey.model.reasons import TaskReason
from covey.model.specs import FOREVER_NS
from covey.model.standbys import is_restarting
from covey.model.states import AdviceKind, NodeState, OperationKind, VolumeFault
from covey.model.volumes import is_folder
from covey.supported_releases import is_refused

from .advice import advice_command, advice_text, hint_text
from .down_nodes import bring_back_text
from .ways_back import REPLACE_MEMBER, folder_dump_text, restore_text, ways_text

_FAULTS = {
    VolumeFault.VANISHED: "the files of {what} have vanished from node {node}",
    VolumeFault.REPLACED: "the directory of {what} on node {node} was replaced",
    VolumeFault.GONE_BACK: "{what} on node {node} has older files than before, as after the return of an old disk",
    VolumeFault.NODE_REMOVED: "{what} was on node {node}, which was removed",
}


def wait_reason(wait: WaitForData) -> TaskReason:
    """Return the reason that belongs to the text of a wait."""
    if (operation := wait.volume.operation) is not None:
        return TaskReason.AWAITS_MOVE if operation.kind is OperationKind.MOVE else TaskReason.AWAITS_RESTORE
    if wait.cause in (WaitCause.UNREPORTED, WaitCause.UPGRADE):
        return TaskReason.NO_NODE
    return TaskReason.AWAITS_DATA_FOREVER if wait.limit_ns == FOREVER_NS else TaskReason.AWAITS_DATA


def missing_data(waits: Waits, wait: WaitForData) -> MissingData | None:
    """Return what a waiting task reports in `Task.missing_data`."""
    if wait_reason(wait) not in (TaskReason.AWAITS_DATA, TaskReason.AWAITS_DATA_FOREVER):
        return None
    volume, node = wait.volume, home_of(waits.view, wait.volume)
    is_lost = bool(volume.fault) and node.status.state is NodeState.READY
    return MissingData(volume.name, volume.home, volume.home and node_name(node), is_lost=is_lost)


class WaitTexts:
    """Words the waits of one spec's tasks."""

    def __init__(self, waits: Waits, known: KnownCopies) -> None:
        self._waits, self._known = waits, known

    def text(self, task: Task, wait: WaitForData, obstacle: str = "", remedy: str = "") -> str:
        """Say why a task waits, and the ways out. `obstacle` is why the home cannot take it, and `remedy` fixes that."""
        volume, node = wait.volume, home_of(self._waits.view, wait.volume)
        if wait.cause in (WaitCause.BUSY, WaitCause.UNREPORTED, WaitCause.UPGRADE):
            return self._held_up(wait)
        limit = "" if wait.limit_ns == FOREVER_NS else f" after {duration_text(wait.limit_ns)}"
        if wait.cause is WaitCause.SERVER:
            empty = advice_command(empty_advice(self._waits, wait)[0], self._known.node_names)
            return (
                f"waits for node {node_name(node)} (down){limit and ', and is replaced'}{limit}: its database may "
                f"still run there, on {_what(volume)} of a file server; hint: start {node_name(node)} again, or if it "
                f"is off, start on another node, with the same files ({empty})"
            )
        is_down = node.status.state is NodeState.DOWN and wait.cause is WaitCause.HOME
        hint = self._if_down(task, wait, node) if is_down else self._choices(task, wait, remedy)
        fact = self._fact(wait, node, "down" if is_down else obstacle)
        return f"waits for its data{limit and ', and starts without it'}{limit}: {fact}; hint: {hint}"

    def _held_up(self, wait: WaitForData) -> str:
        volume, service = wait.volume, self._waits.spec.name
        if wait.cause is WaitCause.UPGRADE:
            return (
                f"waits until all managers are upgraded, because it is the first to use {_what(volume)}; hint: upgrade "
                "them, or demote one that is lost (covey node demote NODE)"
            )
        if wait.cause is WaitCause.UNREPORTED:
            nodes = listed(sorted(map(node_name, self._waits.unreported)))
            return f"waits until node {nodes} has listed its volumes, which may include {_what(volume)}"
        assert volume.operation is not None, "it is busy"
        if volume.operation.kind is OperationKind.RESTORE:
            finish = volume.operation.finish
            how = f"to finish it: `{advice_command(finish, self._known.node_names)}`; " if finish else ""
            return (
                "waits for the restore of its volumes, which is still running, or was interrupted; "
                f"{how}see `covey service why {service}`"
            )
        target = self._known.node_names.shown(volume.operation.to_node_id)
        what = "prepared for its standby" if is_restarting(volume) else f"moved to node {target}"
        return f"waits while volume {volume.name} is {what}"

    def _fact(self, wait: WaitForData, node: Node, obstacle: str) -> str:
        volume, what = wait.volume, _what(wait.volume)
        others = listed(sorted(self._home(each) for each in wait.others if each.id != volume.id))
        if wait.cause in (WaitCause.IN_DOUBT, WaitCause.UNHEARD):
            return f"{what} may be out of date since the cluster was restored: {self._doubts(wait, others)}"
        if volume.fault:
            return _FAULTS[volume.fault].format(what=what, node=node_name(node))
        if wait.cause is WaitCause.SEVERAL:
            return f"{what} has files on nodes {others}, and nothing says which are its own"
        if wait.cause is WaitCause.OLD_FILES:
            return f"its node has old files in {what}"
        if wait.cause is WaitCause.APART or not obstacle:
            apart = [f"{each.name} is on {self._home(each)}" for each in wait.others]
            obstacle = f"but {listed(apart)}" if apart else "it cannot take the task"
        return f"{what} is on node {node_name(node)} ({obstacle})"

    def _doubts(self, wait: WaitForData, others: str) -> str:
        volume, names = wait.volume, self._known.node_names
        facts = [f"the backup has it on node {self._home(volume)}"] if volume.id else []
        if volume.fault:
            facts[0] += (
                ", which was removed" if volume.fault is VolumeFault.NODE_REMOVED else ", where it is gone"
            )
        if others:
            facts.append(f"files that may be newer are on node {others}")
        if unheard := self._waits.cluster.unheard_nodes:
            facts.append(f"node {listed(sorted(map(names.shown, unheard)))} may have newer data")
        return ", and ".join(facts)

    def _home(self, volume: Volume) -> str:
        is_removed = self._waits.view.get(Node, volume.home) is None
        return volume.home_name if is_removed else self._known.node_names.shown(volume.home)

    def _choices(self, task: Task, wait: WaitForData, remedy: str) -> str:
        volume, names, advice = wait.volume, self._known.node_names, list(keeping_advice(self._waits, wait))
        is_activated = any(each.kind is AdviceKind.ACTIVATE_NODE for each in advice)
        ways = ["" if is_activated else remedy, *(advice_text(each, names) for each in advice)]
        if volume.fault in (VolumeFault.VANISHED, VolumeFault.REPLACED):
            use = advice_command(Advice(AdviceKind.USE, volume=volume.name, node_id=volume.home), names)
            ways += ["mount their disk", f"if you have copied them there, accept them ({use})"]
        if wait.cause in (WaitCause.IN_DOUBT, WaitCause.UNHEARD):
            ways += map(self._if_lost, self._waits.cluster.unheard_nodes[:1])
        if (
            wait.cause is WaitCause.UNHEARD and self._waits.cluster.backups.secret_id
        ):  # the state is older than the volume
            ways.append(f"restore a backup, if `covey backup ls {self._waits.spec.name}` lists one")
        if is_folder(volume.name):
            return ", or ".join(filter(None, (*ways, self._folder_start(wait))))
        if older_files(self._known, volume):
            ways.append(ways_text(self._known, volume))
        elif self._has_other_ways(volume, advice):
            ways.append(ways_text(self._known, volume) or self._restore(task, volume))
        last = (*older_advice(self._waits, wait), *empty_advice(self._waits, wait))
        return ", or ".join(filter(None, (*ways, hint_text(last, names))))

    def _has_other_ways(self, volume: Volume, advice: Collection[Advice]) -> bool:
        """Tell whether a volume is lost, and this advice does not offer its best copies already."""
        if not (
            volume.fault or (volume.id and home_of(self._waits.view, volume).status.state is NodeState.DOWN)
        ):
            return False
        copies = survivors(self._known, volume)
        is_offered = bool(copies) and all(each.advice in advice for each in best_ways(copies))
        return not is_offered or earlier_backup(self._known, volume, copies) is not None

    def _if_lost(self, node_id: str) -> str:
        names = self._known.node_names
        recover = advice_command(Advice(AdviceKind.RECOVER, node_id=node_id), names)
        return (
            f"if {names.shown(node_id)} is lost, restore its backups ({recover}) and remove it "
            f"(covey node rm {names.typed(node_id)})"
        )

    def _if_down(self, task: Task, wait: WaitForData, node: Node) -> str:
        volume, names, name = wait.volume, self._known.node_names, node_name(node)
        if (twin := self._known.twin_of(volume)) is not None:
            advice = Advice(AdviceKind.USE, volume=volume.name, node_id=twin.home)
            use = advice_text(for_writer(self._waits.view, advice, volume), names)
            return f"its latest files are on another node too, as after a host has joined again; {use}"
        again = bring_back_text(node, name)
        start = f"upgrade {name}, whose release is too old" if is_refused(node) else again
        lost = f"{start}, which loses nothing; if {name} is lost for good, "
        if is_folder(volume.name):
            dump = folder_dump_text(self._known, self._waits.in_force, task.slot, volume)
            return lost + self._folder_start(wait) + (dump and f", or {dump}")
        restore, empty = self._restore(task, volume), hint_text(empty_advice(self._waits, wait), names)
        move = advice_text(Advice(AdviceKind.MOVE, volume=volume.name), names)
        joint = "then" if restore.endswith(REPLACE_MEMBER) else "or"
        return f"{lost}{restore}, {joint} {empty}; only once {name} is back can you {move}"

    def _restore(self, task: Task, volume: Volume) -> str:
        is_up = home_of(self._waits.view, volume).status.state is NodeState.READY
        archive = Advice(AdviceKind.RESTORE_ARCHIVE, volume=volume.name, node_id=volume.home if is_up else "")
        return restore_text(self._known, self._waits.in_force, task.slot, volume) or (
            f"there is no scheduled backup, so {advice_text(archive, self._known.node_names)}"
        )

    def _folder_start(self, wait: WaitForData) -> str:
        command = advice_command(empty_advice(self._waits, wait)[0], self._known.node_names)
        return f"copy the folder to another node and start there ({command})"


def _what(volume: Volume) -> str:
    return f"{'folder' if is_folder(volume.name) else 'volume'} {volume.name}"

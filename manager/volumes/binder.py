"""Stores which volumes a task gets (`covey.derived.wanted_volumes`), and the permission to start without them."""

from collections.abc import Sequence

from msgspec.structs import replace

from covey.derived.bindings import home_of, placed
from covey.derived.known_copies import down_at_ns, is_out_of_reach
from covey.derived.lost_data import is_member
from covey.derived.waits import WaitForData, Waits, choices, is_silent
from covey.derived.wanted_volumes import WaitCause, Want, WantedVolumes, common_homes
from covey.model.binding_owners import node_owner
from covey.model.data_waits import counted_state
from covey.model.names import node_name
from covey.model.nodes.conditions import is_schedulable
from covey.model.objects import (
    Binding,
    BindingUser,
    Fork,
    MissingData,
    Node,
    Retirement,
    Task,
    Volume,
    binding_id,
)
from covey.model.one_offs import starts_once
from covey.model.reasons import TaskReason, with_error
from covey.model.specs import Mount
from covey.model.stacks import stack_of
from covey.model.states import DataState, TaskState
from covey.model.volume_states import NEW, OLD, READY, USABLE
from covey.model.volumes import is_folder, member_mounts
from manager.store.draft import Draft

from . import records, spares
from .rewinds import note_rewound

FORMER_USERS_MAX = 32  # of a binding: each container that is gone would stay in its list


class Binder:
    """Binds the names of one spec's tasks, in one transaction."""

    def __init__(self, draft: Draft, wanted: WantedVolumes, now_ns: int) -> None:
        self._draft, self._wanted, self._view, self._now_ns = draft, wanted, wanted.view, now_ns
        self._left: MissingData | None = None

    def assign(self, task: Task, wants: Sequence[Want], node: Node) -> Task:
        """Give a task its volumes on a node that is open to all of its wants. Returns it with their ids."""
        self._left = None
        found = (self._give(task, each, node) for each in wants if self._wanted.cluster.volumes_migrated)
        ids = tuple(each.id for each in found if each is not None)
        return replace(task, volume_ids=ids, missing_data=self._left, awaited_move=False)

    def _give(self, task: Task, want: Want, node: Node) -> Volume | None:
        draft, name = self._draft, self._wanted.name_on(want, task, node)
        volume = self._present(node, name)
        owner = node_owner(node.id) if self._wanted.uses_own_node and want.owner else want.owner
        if volume is not None and volume.state not in USABLE:
            volume = self._replace_in_place(task, want, volume, node)
        if owner is None or (volume is not None and volume.is_remote):
            return volume
        volume = volume or self._directory(node, name)
        former = want.binding and draft.get(Binding, want.binding.id)
        binding = draft.get(Binding, binding_id(owner, name))
        if binding is None or binding.volume_id != volume.id:
            binding = self._rebind(task, want, owner, volume, former or binding)
        elif binding.meta.version and volume.meta.version:
            # An operation or a choice that is stored first refuses this plan. One that comes second stops the task.
            draft.require(binding)
            draft.require(volume)
        draft.put(self.with_user(replace(binding, may_start_empty=False), want.mounts))
        return volume

    def adopt(self, want: Want, node: Node) -> Volume:
        """Bind a name to the directory that a task already has. No files change, so none are left behind."""
        assert want.owner is not None, "it gets a binding"
        volume = self._present(node, want.name) or self._directory(node, want.name)
        if not volume.is_remote:
            self._draft.put(self.with_user(records.bind(self._draft, want.owner, volume), want.mounts))
        return volume

    def _present(self, node: Node, name: str) -> Volume | None:
        return next((each for each in self._view.volumes_at(node.id, name) if each.state is not OLD), None)

    def _directory(self, node: Node, name: str) -> Volume:
        """Make the record for a name that a node has no volume of. A folder keeps whatever it has."""
        self._wanted.forget(name)
        if is_folder(name) and (old := self._view.volumes_at(node.id, name)):
            return records.use(self._draft, old[0], node)
        return records.place(self._draft, node, name, self._now_ns, stack=stack_of(self._wanted.spec.labels))

    def _replace_in_place(self, task: Task, want: Want, lost: Volume, node: Node) -> Volume:
        """Give all bindings of a volume that no task can have a new one on the same node."""
        volume = self._directory(node, lost.name)
        bindings = [records.bind(self._draft, each.owner, volume) for each in self._view.bindings_to(lost)]
        self._leave(task, want, lost, volume, bindings)
        return volume

    def _rebind(self, task: Task, want: Want, owner: str, volume: Volume, former: Binding | None) -> Binding:
        draft = self._draft
        binding = records.bind(draft, owner, volume)
        self._wanted.forget(volume.name)
        if former is not None and (left := draft.get(Volume, former.volume_id)) is not None:
            if former.id != binding.id:  # the name depends on the node
                records.unbind(draft, former)
            draft.put(self.with_user(binding, want.mounts))
            self._leave(task, want, left, volume, [binding])
        return draft.get(Binding, binding.id) or binding

    def _leave(self, task: Task, want: Want, left: Volume, new: Volume, bindings: Sequence[Binding]) -> None:
        """Record that some bindings have gone from one volume to a new one."""
        draft, home = self._draft, home_of(self._view, left)
        has_data = self._wanted.is_written(left) and not left.is_remote
        if not self._view.bindings_to(left):
            if has_data and is_out_of_reach(draft, left):
                left = spares.end_standby(draft, left)
            if has_data or left.state not in USABLE:
                stays = new.home != left.home and any(each.volume_options for each in want.mounts)
                retirement = None if stays else records.PINNED if has_data else Retirement()
                left_ns = down_at_ns(home) or self._now_ns
                records.supersede(draft, replace(left, is_written=has_data), retirement, left_ns=left_ns)
            elif (left.state is NEW or is_folder(left.name)) and not self._wanted.is_mounted(left):
                records.remove(draft, left)
        if not has_data:
            return
        # A binding names one volume as missed. The copies of an earlier one get problems of their own from now on,
        # unless no node has ever reported the later one.
        missed = {each.replaced_id for each in bindings if left.state is not NEW}
        earlier = next((e.replaced_id for e in bindings if e.replaced_id and left.state is NEW), "")
        if not (new.forks or is_folder(new.name)):
            forks = tuple(replace(e, is_empty=False) if e.left.id in missed else e for e in left.forks)
            now = draft.get(Volume, new.id) or new
            records.amend(draft, records.forked(now, replace(left, forks=forks), Fork(is_empty=True)))
        is_new_member = self._is_new_member(task, want)
        self._left = MissingData(left.name, left.home, node_name(home), DataState.EMPTY)
        self._left = replace(self._left, is_lost=new.home == left.home, is_new_member=is_new_member)
        if not is_new_member:
            for each in filter(None, (draft.get(Binding, each.id) for each in bindings)):
                draft.put(replace(each, replaced_id=earlier or left.id))
            note_rewound(draft, new)

    def _is_new_member(self, task: Task, want: Want) -> bool:
        """Tell whether a replica can copy what it has lost from another member. Its old files could harm the others."""
        spec = self._wanted.spec
        if not is_member(spec) or want.mounts[0] not in member_mounts(spec):
            return False
        others = (each for each in placed(self._view.tasks_of(task.service_id)) if each.slot != task.slot)
        return any(counted_state(each) is TaskState.RUNNING for each in others)

    def with_user(self, binding: Binding, mounts: Sequence[Mount]) -> Binding:
        """Return a binding that names these mounts as those of the service. `covey run` only borrows the cluster's."""
        spec = self._wanted.spec
        own = [BindingUser(spec.name, each.target, each.subpath) for each in mounts]
        if (starts_once(spec) and not binding.owner) or own == [
            e for e in binding.users if e.service == spec.name
        ]:
            return binding
        others = [each for each in binding.users if each.service != spec.name]
        former = [each for each in others if self._view.service_named(each.service) is None]
        return replace(binding, users=(*(e for e in others if e not in former[:-FORMER_USERS_MAX]), *own))

    def hold(self, wants: Sequence[Want]) -> None:
        """Bind a waiting task to the one volume that each name can mean. Else no recovery would know whose data it is."""
        for want in wants if self._wanted.cluster.volumes_migrated else ():
            is_unknown = want.binding is None or "{{" in want.mounts[0].source
            if is_unknown and want.owner is not None and want.volumes and want.obstacle is None:
                self._draft.put(self.with_user(self._binding(want, want.owner), want.mounts))

    def _binding(self, want: Want, owner: str) -> Binding:
        if (binding := self._draft.get(Binding, binding_id(owner, want.name))) is None:
            self._wanted.forget(want.name)
        return binding or records.bind(self._draft, owner, want.volumes[0])

    def release(self, task: Task, wait: WaitForData) -> bool:
        """Let a task go on without what it waits for. Returns False if no node has room for an empty volume."""
        draft, waits = self._draft, self._wanted
        assert isinstance(waits, Waits), "it has found the wait"
        for old in choices(waits, wait) if wait.cause is WaitCause.OLD_FILES else ():
            records.amend(draft, replace(old, retirement=records.PINNED))
        for want in () if wait.cause is WaitCause.OLD_FILES else wait.wants:
            if want.binding is not None or (waits.uses_own_node and want.volumes):
                binding = self._binding(
                    want, node_owner(want.volumes[0].home) if want.owner is None else want.owner
                )
                draft.put(self.with_user(replace(binding, may_start_empty=True), want.mounts))
            elif not self._bind_empty(task, want):
                return False
        for each in {each.id: each for each in (task, *waits.silent_servers(task))}.values():
            silent = is_silent(draft, each)
            text = f"no longer waits for node {wait.volume.home_name}" if silent else ""
            if not each.status.state.terminal and draft.get(Task, each.id) is not None:
                draft.put(
                    with_error(
                        replace(each, missing_data=None), text, TaskReason.WAIT_ENDED if silent else ""
                    )
                )
        return True

    def _bind_empty(self, task: Task, want: Want) -> bool:
        """Bind a name to an unwritten volume. The scheduler changes that if it is on a node that does not suit."""
        wanted, owner = self._wanted, self._wanted.spec.name if want.owner is None else want.owner
        if self._draft.get(Binding, binding_id(owner, want.name)) is not None:
            return True  # another task of the service has done so
        beside = (
            {owner[1:]}
            if wanted.uses_own_node
            else common_homes(e for e in wanted.of(task) if e.binding) or ()
        )
        for node in sorted(
            self._view.nodes, key=lambda each: (each.id not in beside, not is_schedulable(each))
        ):
            there = self._view.volumes_at(node.id, want.name)
            if all(
                not wanted.closes(want, e)
                if e.state is OLD
                else e.state in (NEW, READY) and not wanted.is_written(e)
                for e in there
            ):
                volume = self._present(node, want.name) or self._directory(node, want.name)
                self._draft.put(self.with_user(records.bind(self._draft, owner, volume), want.mounts))
                return True
        return False

"""The only module that stores a `Volume`, or changes which one a `Binding` names.

Each change of a state passes the table in `covey.model.volume_states`. Callers decide what happens to which volume. The
functions write to the caller's draft, and return what they have stored.
"""

from random import Random

from msgspec.structs import replace

from covey.derived.known_copies import down_at_ns
from covey.ids import new_id
from covey.model.binding_owners import is_of_node
from covey.model.names import node_name
from covey.model.objects import (
    Binding,
    Fork,
    Node,
    Retirement,
    Volume,
    VolumeMark,
    VolumeOperation,
    binding_id,
)
from covey.model.states import VolumeFault, VolumeState
from covey.model.volume_history import with_fork
from covey.model.volume_states import USABLE, VolumeEvent, check_change
from covey.model.volumes import is_folder
from manager.store.draft import Draft
from manager.store.view import BY_BOUND, BY_NAME, BY_REPLACED, View

PINNED = Retirement(is_permanent=True)
"""The files go to the trash, and stay there until a user deletes them."""


def _store(draft: Draft, event: VolumeEvent | None, volume: Volume) -> Volume:
    check_change(draft.get(Volume, volume.id), event, volume)
    draft.put(volume)
    if volume.fault and volume.state in USABLE:
        return _store(draft, VolumeEvent.LOSE, replace(volume, state=VolumeState.MISSING))
    return volume


def amend(draft: Draft, volume: Volume) -> Volume:
    """Store a change of other fields than the state and the home. A fault makes a usable volume missing."""
    return _store(draft, None, volume)


def unused_id(view: View, node_id: str, name: str, now_ns: int) -> str:
    """Return an id for a new volume. The time tells it from one that a log had before it went back."""
    rng = Random(f"{node_id} {name} {view.index} {now_ns}")  # noqa: S311  it is no secret
    return next(id for id in iter(lambda: new_id(rng), "") if view.get(Volume, id) is None)


def at_place(view: View, node_id: str, name: str) -> Volume | None:
    """Return the volume of this name on a node, unless it is old. There is at most one."""
    return next(iter(view.find(Volume, BY_NAME, (node_id, name))), None)


def place(draft: Draft, node: Node, name: str, now_ns: int, *, stack: str = "") -> Volume:
    """Make a volume on a node that has none of this name. No node confirms a folder, so that is ready at once."""
    id = unused_id(draft, node.id, name, now_ns)
    volume = Volume(id, name=name, home=node.id, home_name=node_name(node), stack=stack)
    volume = _store(draft, VolumeEvent.PLACE, volume)
    return confirm(draft, volume) if is_folder(name) else volume


def find(draft: Draft, volume: Volume) -> Volume:
    """Record a directory that a node has reported."""
    return _store(draft, VolumeEvent.FIND, volume)


def forked(volume: Volume, left: Volume, how: Fork) -> Volume:
    """Return a volume whose id and generation have taken the place of those of `left`, for the caller to store.

    A node may report restored files before the restore says what they are. That fork is then completed.
    """
    to, forks = VolumeMark(volume.id, volume.generation), volume.forks
    if left.id != volume.id:
        forks = (*(each for each in forks if each not in left.forks), *left.forks)
    elif forks and forks[-1].to == to:
        return replace(volume, forks=(*forks[:-1], replace(how, to=to, left=forks[-1].left)))
    fork = replace(how, to=to, left=VolumeMark(left.id, left.generation))
    return replace(volume, forks=with_fork(forks, fork))


def confirm(draft: Draft, volume: Volume) -> Volume:
    """The home of a new or missing volume has it."""
    return _store(
        draft, VolumeEvent.CONFIRM, replace(volume, state=VolumeState.READY, fault=VolumeFault.NONE)
    )


def begin(draft: Draft, volume: Volume, operation: VolumeOperation) -> Volume:
    """A move, switch or restore begins, or takes over from an unfinished restore."""
    before = volume.operation.before if volume.operation else volume.state
    for binding in draft.find(Binding, BY_BOUND, volume.id):
        draft.put(replace(binding, may_start_empty=False))
    busy = replace(volume, state=VolumeState.BUSY, operation=replace(operation, before=before))
    return _store(draft, VolumeEvent.BEGIN, busy)


def finish(draft: Draft, volume: Volume, home: Node) -> Volume:
    """The operation of a volume is complete, and `home` has its files. Call `leave` for the directory that it had."""
    return _store(draft, VolumeEvent.FINISH, _ready_at(draft, replace(volume, operation=None), home))


def cancel(draft: Draft, volume: Volume) -> Volume:
    """The operation of a volume is called off. Call `leave` for what it may have put on another node."""
    assert volume.operation is not None, "it is busy"
    return _store(draft, VolumeEvent.CANCEL, replace(volume, state=volume.operation.before, operation=None))


def leave(
    draft: Draft, volume: Volume, node_id: str, retirement: Retirement, now_ns: int, *, left_ns: int = 0
) -> Volume:
    """Record the directory with the id of `volume` that stays behind on a node, as an old volume of its own.

    Pass the volume as it was before it got another home. Pinned files on a home that is down are dated by its loss.
    """
    node, is_home = draft.get(Node, node_id), node_id == volume.home
    if is_home and retirement.is_permanent and not volume.fault:
        left_ns = left_ns or down_at_ns(node)
    old = Volume(
        unused_id(draft, node_id, volume.name, now_ns),
        name=volume.name,
        home=node_id,
        home_name=volume.home_name if node is None else node_name(node),
        state=VolumeState.OLD,
        origin=volume.id,
        stack=volume.stack,
        retirement=None if node is None else retirement,
        fault=VolumeFault.NODE_REMOVED if node is None else VolumeFault.NONE,
        left_ns=left_ns,
    )
    if is_home:
        origin = volume.id if volume.is_marked else volume.origin
        old = replace(old, origin=origin, created_ns=volume.created_ns, is_written=volume.is_written)
        old = replace(
            old, fault=old.fault or volume.fault, was_in_use=volume.was_in_use, owed_stamp=volume.owed_stamp
        )
        sent = volume.standby.mark if volume.standby else None
        stamp = max(volume.stamp, sent.stamp if sent else 0)
        old = replace(old, files=VolumeMark(volume.id, volume.generation, stamp) if stamp else None)
    return _store(draft, VolumeEvent.LEAVE, old)


def supersede(draft: Draft, volume: Volume, retirement: Retirement | None, *, left_ns: int = 0) -> Volume:
    """Other files take the place of a volume that no binding names any more. Without `retirement`, it stays in place."""
    assert not draft.find(Binding, BY_BOUND, volume.id), "no binding names an old volume"
    stays = is_folder(volume.name) or volume.fault is VolumeFault.NODE_REMOVED
    old = replace(volume, state=VolumeState.OLD, retirement=None if stays else retirement, left_ns=left_ns)
    return _store(draft, VolumeEvent.REPLACE, replace(old, standby=None))


def use(draft: Draft, volume: Volume, home: Node) -> Volume:
    """A person has chosen the files of a volume that `home` has."""
    for binding in draft.find(Binding, BY_REPLACED, volume.id):
        draft.put(replace(binding, replaced_id=""))
    return _store(draft, VolumeEvent.USE, _ready_at(draft, volume, home))


def _ready_at(draft: Draft, volume: Volume, home: Node) -> Volume:
    other = at_place(draft, home.id, volume.name)
    assert other is None or other.id == volume.id, "a node has one volume of a name that is not old"
    for binding in draft.find(Binding, BY_BOUND, volume.id) if home.id != volume.home else ():
        if is_of_node(binding):
            draft.delete(Binding, binding.id)
    ready = replace(volume, state=VolumeState.READY, fault=VolumeFault.NONE, retirement=None, left_ns=0)
    ready = replace(ready, files=None, was_in_use=False)
    if ready.standby is not None and home.id != volume.home:  # the directory there may need its own restart
        ready = replace(ready, standby=replace(ready.standby, has_restarted=False))
    return replace(ready, home=home.id, home_name=node_name(home))


def doubt(draft: Draft, volume: Volume) -> Volume:
    """Other files may be newer than the store knows. A move is forgotten; a restore stays to be finished or undone."""
    after = doubted(volume)
    return _store(draft, None if after.state is volume.state else VolumeEvent.DOUBT, after)


def doubted(volume: Volume) -> Volume:
    """Return a volume as `doubt` stores it, for the objects of a backup that are in no store yet."""
    operation = volume.operation
    if operation is not None and operation.finish is not None:
        return replace(volume, operation=replace(operation, before=VolumeState.IN_DOUBT))
    return replace(volume, state=VolumeState.IN_DOUBT, operation=None, retirement=None)


def settle(draft: Draft, volume: Volume) -> Volume:
    """The doubt about a volume ends, because nothing contradicts it."""
    return _store(draft, VolumeEvent.SETTLE, replace(volume, state=VolumeState.READY))


def remove(draft: Draft, volume: Volume) -> None:
    """Forget a volume in any state, with its bindings. Its files are its node's concern."""
    for binding in draft.find(Binding, BY_BOUND, volume.id):
        draft.delete(Binding, binding.id)
    for binding in draft.find(Binding, BY_REPLACED, volume.id):
        draft.put(replace(binding, replaced_id=""))
    draft.delete(Volume, volume.id)


def bind(draft: Draft, owner: str, volume: Volume) -> Binding:
    """Make the name of a volume mean that volume for an owner. If it meant another one, see `supersede`."""
    assert volume.state is not VolumeState.OLD, "no binding names an old volume"
    id = binding_id(owner, volume.name)
    binding = draft.get(Binding, id) or Binding(id, name=volume.name, owner=owner)
    binding = replace(binding, volume_id=volume.id, may_start_empty=False)
    draft.put(binding)
    if volume.meta.version:
        draft.touch(draft.get(Volume, volume.id) or volume)  # so that it is not forgotten meanwhile
    return binding


def unbind(draft: Draft, binding: Binding) -> None:
    """Delete a binding. Its volume stays as it is."""
    draft.delete(Binding, binding.id)

"""Writes the notes that tell users which tasks of a service wait for their data, or have started without it."""

from collections.abc import Iterable, Sequence

from covey.derived.copy_advice import better_left, left_backup_text
from covey.derived.known_copies import KnownCopies
from covey.derived.lost_data import is_given_up, open_losses
from covey.model.backups import unloaded_text
from covey.model.missing_data import awaited_data, earlier_data_text, later_changes_text, left_data, left_text
from covey.model.names import listed
from covey.model.objects import Cluster, Node, Service, Task, VolumeLocation, location_id
from covey.model.volume_doubts import choice_text, copies_in_doubt
from manager.store.lookup import name_of_node
from manager.store.view import BY_LEAVER, BY_SERVICE, BY_VOLUME, View

from .unfinished_restores import unfinished_for_service, unfinished_text

NOTES_MAX = 10  # of one kind, for one service


def awaited_notes(service: Service, tasks: Iterable[Task]) -> list[str]:
    """Say which of these tasks wait for their data, and what the user can do about it."""
    return notes(service, ((task, task.status.err) for task in tasks if awaited_data(task)))


def left_notes(view: View, service: Service, tasks: Sequence[Task]) -> list[str]:
    """Say which data a service went on without, which of its volumes are in doubt, and whether it awaits a dump.

    `tasks` are all tasks of the service. A copy that was left behind is named for as long as it exists. The data of a
    removed node is only named while the task that started without it is the newest of its slot.
    """
    copies = {each.id: each for each in view.find(VolumeLocation, BY_LEAVER, service.name)}
    known, told, texts = KnownCopies(view), set[str](), list[tuple[Task, str]]()
    for task in _newest_that_left(tasks):
        missing = left_data(task)
        assert missing is not None, "only those are listed"
        id, node_exists = (
            location_id(missing.node_id, missing.volume),
            view.get(Node, missing.node_id) is not None,
        )
        if missing.is_new_member or (missing.is_restored and not node_exists):
            continue  # the recovery is complete, and there is nothing to go back to
        if is_given_up(view, service, task.slot, missing.node_id):
            continue
        copy = view.get(VolumeLocation, id)
        if not node_exists or (copy is not None and (id in copies or task.desired_state.wants_up)):
            told.add(id)
            better = better_left(known, missing.volume, missing.node_id) if node_exists else ""
            texts.append((task, left_text(missing, node_exists=node_exists) + better))
    earlier = sorted(
        _left_copy_text(view, known, service, copy) for id, copy in copies.items() if id not in told
    )
    waiting = [task.status.err for task in tasks if awaited_data(task)]
    doubts = [
        f"the next task of service {service.name} will wait: {text}"
        for text in _doubts(view, view.find(VolumeLocation, BY_SERVICE, service.name))
        if not any(text in each for each in waiting)
    ]
    unloaded = [unloaded_text(service.name)] if service.unloaded else []
    if unfinished := unfinished_for_service(view, service):
        unloaded = [unfinished_text(view, service.name, unfinished)]
    losses = [left_backup_text(known, service, each) for each in open_losses(view, service)]
    return _first_few([*unloaded, *doubts, *_sentences(service, texts), *earlier, *losses])


def _left_copy_text(view: View, known: KnownCopies, service: Service, copy: VolumeLocation) -> str:
    node = name_of_node(view, copy.node_id)
    restored = view.get(VolumeLocation, location_id(copy.restored_on, copy.name))
    if restored is not None and any(each.service == service.name for each in restored.claims):
        return f"service {service.name} uses restored files in volume {copy.name}; {later_changes_text(copy.name, node)}"
    return (
        f"service {service.name} started without the data of volume {copy.name}: {earlier_data_text(copy.name, node)}"
        f"{better_left(known, copy.name, copy.node_id)}"
    )


def _doubts(view: View, claimed: Sequence[VolumeLocation]) -> list[str]:
    """Return the `choice_text` of each claimed copy that is in doubt. At epoch 1 the cluster was never restored."""
    if all(cluster.epoch == 1 for cluster in view.all(Cluster)):
        return []
    found = (copies_in_doubt([each], view.find(VolumeLocation, BY_VOLUME, each.name)) for each in claimed)
    return [choice_text(each, view.all(Node)) for each in found if each]


def _newest_that_left(tasks: Iterable[Task]) -> list[Task]:
    """List the tasks that started without their data, unless their slot has had another task since."""
    newest = {task.slot: task for task in sorted(tasks, key=lambda t: (t.meta.created_at_ns, t.id))}
    return [task for task in newest.values() if left_data(task)]


def notes(service: Service, texts: Iterable[tuple[Task, str]]) -> list[str]:
    """Make a sentence of each text, with the task's name in front. Tasks with the same text share a sentence."""
    return _first_few(_sentences(service, texts))


def _sentences(service: Service, texts: Iterable[tuple[Task, str]]) -> list[str]:
    names = dict[str, dict[str, None]]()
    for task, text in sorted(texts, key=lambda each: each[0].slot):
        # A waiting task has no text from when its agent returns and reports no error until the leader's next pass.
        if text:
            names.setdefault(text, {})[f"{service.name}.{task.slot}"] = None
    return [
        f"{'task' if len(who) == 1 else 'each of the tasks'} {listed(list(who))} {text}"
        for text, who in names.items()
    ]


def _first_few(sentences: Sequence[str]) -> list[str]:
    more = len(sentences) - NOTES_MAX
    return [*sentences[:NOTES_MAX], *([f"and {more} more like this"] if more > 0 else [])]

"""Writes the notes that tell users which tasks of a service wait for their data, or have started without it."""

from collections.abc import Iterable, Iterator, Sequence

from covey.derived.bindings import home_of
from covey.derived.doubts import rivals
from covey.derived.known_copies import KnownCopies
from covey.derived.lost_data import for_writer
from covey.model.backups import unloaded_text
from covey.model.binding_owners import owning_slot
from covey.model.data_waits import awaits_data
from covey.model.names import listed, node_name
from covey.model.objects import Advice, Binding, Service, Task, Volume
from covey.model.states import AdviceKind, VolumeFault
from covey.model.volume_states import IN_DOUBT, has_directory
from covey.model.volumes import is_folder
from covey.wording.advice import hint_text
from covey.wording.ways_back import ways_text
from manager.store.view import BY_SERVICE, BY_VOLUME, View

from .restores import restoring_text, restoring_volumes

NOTES_MAX = 10  # of one kind, for one service


def awaited_notes(service: Service, tasks: Iterable[Task]) -> list[str]:
    """Say which of these tasks wait for their data, and what the user can do about it."""
    return notes(service, ((task, task.status.err) for task in tasks if awaits_data(task)))


def left_notes(view: View, service: Service, tasks: Sequence[Task]) -> list[str]:
    """Say which data a service went on without, which of its volumes are in doubt, and whether it awaits a dump."""
    known, bindings = KnownCopies(view), view.find(Binding, BY_SERVICE, service.name)
    unloaded = [unloaded_text(service.name)] if service.unloaded else []
    if restoring := restoring_volumes(view, service):
        unloaded = [restoring_text(view, service.name, restoring)]
    doubts = () if any(map(awaits_data, tasks)) else _doubts(view, known, service, bindings)
    left = ((each, view.get(Volume, each.replaced_id)) for each in bindings if each.replaced_id)
    texts = [_left_text(known, service, binding, volume) for binding, volume in left if volume is not None]
    return _first_few([*unloaded, *doubts, *texts])


def _left_text(known: KnownCopies, service: Service, binding: Binding, left: Volume) -> str:
    node, slot = node_name(home_of(known.view, left)), owning_slot(binding)
    who = f"service {service.name}" if slot is None else f"task {service.name}.{slot}"
    has = "this node's folder" if is_folder(left.name) else "an empty volume"
    text = f"{who} started with {has} {left.name}: its earlier data was on node {node}"
    if left.fault is VolumeFault.NODE_REMOVED:
        text += ", which was removed"
    elif is_folder(left.name):
        return f"{text}; to switch back, give it the constraint node.hostname=={node}"
    return f"{text}; to get it back, {ways}" if (ways := ways_text(known, left)) else text


def _doubts(view: View, known: KnownCopies, service: Service, bindings: Iterable[Binding]) -> Iterator[str]:
    volumes = filter(None, (view.get(Volume, each.volume_id) for each in bindings))
    for name in sorted({each.name for each in volumes if each.state is IN_DOUBT}):
        found = rivals(view.find(Volume, BY_VOLUME, name), view.find(Binding, BY_VOLUME, name))
        uses = (Advice(AdviceKind.USE, volume=name, node_id=e.home) for e in found if has_directory(e))
        if ways := [for_writer(view, each, found[0]) for each in uses]:
            yield (
                f"the next task of service {service.name} will wait: volume {name} may be out of date since the "
                f"cluster was restored; hint: {hint_text(ways, known.node_names)}"
            )


def notes(service: Service, texts: Iterable[tuple[Task, str]]) -> list[str]:
    """Make a sentence of each text, with the task's name in front. Tasks with the same text share a sentence."""
    names = dict[str, dict[str, None]]()
    for task, text in sorted(texts, key=lambda each: each[0].slot):
        if text:
            names.setdefault(text, {})[f"{service.name}.{task.slot}"] = None
    return _first_few(
        [
            f"{'task' if len(who) == 1 else 'each of the tasks'} {listed(list(who))} {text}"
            for text, who in names.items()
        ]
    )


def _first_few(sentences: Sequence[str]) -> list[str]:
    more = len(sentences) - NOTES_MAX
    return [*sentences[:NOTES_MAX], *([f"and {more} more like this"] if more > 0 else [])]

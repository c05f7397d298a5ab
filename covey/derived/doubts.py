"""Finds what a person must decide after the cluster's state has gone back in time (`manager.volumes.doubts`). Pure."""

from collections.abc import Iterable, Sequence

from covey.model.binding_owners import is_of_node
from covey.model.objects import Binding, Cluster, Volume
from covey.model.stored_objects import StoredObjects
from covey.model.volume_states import IN_DOUBT


def unheard_nodes(view: StoredObjects) -> tuple[str, ...]:
    """List the ids of the nodes that have not compared their volumes since then."""
    return next((each.unheard_nodes for each in view.all(Cluster)), ())


def rivals(volumes: Iterable[Volume], bindings: Iterable[Binding]) -> list[Volume]:
    """Select, of the volumes and bindings of one name, the volumes in doubt that a person must choose from.

    The bound ones come first, and of those the ones whose ids have turned up elsewhere. They may have been moved to any
    of the unbound ones. A node's own volume never moves.
    """
    bindings, doubted = list(bindings), [each for each in volumes if each.state is IN_DOUBT]
    bound, movable = {e.volume_id for e in bindings}, {e.volume_id for e in bindings if not is_of_node(e)}
    known, found = [e for e in doubted if e.id in movable], [e for e in doubted if e.id not in bound]
    known.sort(key=lambda each: all(each.id != other.origin for other in found))
    return [*known, *found] if known and found else []


def likeliest_first(choices: Sequence[Volume]) -> list[Volume]:
    """Order `rivals`: the bound volume and its copies by their progress, and then other files of its name."""

    def progress(each: Volume) -> tuple[bool, int, int]:
        return choices[0].id in (each.id, each.origin), each.generation, each.stamp

    return sorted(choices, key=progress, reverse=True)

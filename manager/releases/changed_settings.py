"""Names what a release has changed. That is stored with it, since revisions are not kept as long as releases."""

from collections.abc import Iterable

from covey.model.difference import changes
from covey.model.objects import Network
from covey.model.specs import ServiceSpec
from covey.model.stacks import IMAGE_LABEL
from manager.store.view import View

_NAMES_MAX, _NAME_CHARS_MAX = 8, 48
_MORE = "and more"


def changed_settings(view: View, before: ServiceSpec, after: ServiceSpec) -> list[str]:
    """Name the settings that differ, as `covey service history` does. A name has no value in it."""
    attached = (view.get(Network, each.target) for spec in (before, after) for each in spec.task.networks)
    networks = {each.id: each.spec.name for each in attached if each is not None}
    paths = (each.path for each in changes(before, after, networks))
    return ["image" if path == "image-digest" else path for path in paths if path != f"label {IMAGE_LABEL}"]


def first_names(names: Iterable[str]) -> tuple[str, ...]:
    """Bound a list of names, so that a release of many services fits a log entry."""
    cut = (name if len(name) <= _NAME_CHARS_MAX else f"{name[: _NAME_CHARS_MAX - 1]}…" for name in names)
    found = tuple(dict.fromkeys(cut))
    return found if len(found) <= _NAMES_MAX else (*found[:_NAMES_MAX], _MORE)

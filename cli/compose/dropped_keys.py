"""Refuses a later definition of a network or volume that drops what protected the earlier one, without saying so.

Merging them instead would give running stacks other networks and volumes than Docker's rule has given them.
"""

from collections.abc import Mapping, Sequence

from .bridge_options import HOST_BINDING, ICC, MASQUERADE
from .items import StackItem
from .layers import Layer
from .problems import Path
from .tree import YamlNode

_OFF, _ON = ("false", "no", "n", "off"), ("true", "t", "1")
_PROTECTING: Mapping[str, Mapping[Path, Sequence[str]]] = {
    "networks": {
        ("internal",): _OFF,
        ("driver_opts", "encrypted"): ("false",),
        ("driver_opts", HOST_BINDING): ("0.0.0.0", "::"),  # noqa: S104
        ("driver_opts", ICC): _ON,
        ("driver_opts", MASQUERADE): _ON,
    },
    "volumes": {("external",): _OFF, ("name",): (), ("driver_opts", "device"): ()},
}
"""The keys that close a network or say where data is, each with the values that protect nothing."""


def refuse_dropped_keys(item: StackItem, layers: Sequence[Layer]) -> None:
    """Refuse the definition that is in effect, `item`, if it is silent about such a key of the `layers`."""
    is_external = _said(item.node, ("external",)) not in (None, *_OFF)
    for path, harmless in _PROTECTING.get(item.path[0], {}).items():
        # An external one is another object, with its own settings. But the binding is one of the stack's ports.
        if _said(item.node, path) is not None or (is_external and path[-1] != HOST_BINDING):
            continue
        earlier = [(each.item, said) for each in layers if (said := _said(each.item.node, path)) is not None]
        if earlier and earlier[-1][1] not in harmless:
            item.problems.refuse(
                item.problems.place_of(item.path),
                item.path,
                f"this replaces the definition at {earlier[-1][0].place} as a whole, and drops its {'.'.join(path)}; "
                f"repeat that here, or write `{item.path[-1]}: !override` to drop it",
            )


def _said(node: YamlNode, path: Path) -> str | None:
    """Return the value at a path as text in lower case. An option counts without a value too, and in a list."""
    found = node.get(path[0])
    if found is None or found.value is None:
        return None
    if len(path) == 1:
        return str(found.value).lower()
    if isinstance(found.value, list):
        pairs = (str(each.value).partition("=") for each in found.value)
        return next((value.lower() for key, _, value in pairs if key == path[1]), None)
    return None if (option := found.get(path[1])) is None else str(option.value).lower()

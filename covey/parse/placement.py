"""Where tasks may run: constraints, preferences, the rules of `--place`, and generic resources."""

import re

from covey.errors import InvalidArgument
from covey.model.placement import constraint as constraints
from covey.model.specs import GenericResource, PlacementRules, SpreadPreference

from .pairs import pairs

_SPREAD = re.compile(r"(node|engine)\.labels\.\S+")

_REMEDY = "write pack, near=SERVICE or away=SERVICE, separated by commas; or spread for none"


def constraint(text: str) -> str:
    """Parse a placement constraint and return it in its simplest form."""
    return str(constraints.parse(text))


def is_spread(text: str) -> bool:
    """Return whether tasks can be spread over the values of this: a label of nodes or engines."""
    return _SPREAD.fullmatch(text) is not None


def preference(text: str) -> SpreadPreference:
    """Parse a placement preference such as `spread=node.labels.zone`."""
    key, _, value = text.partition("=")
    if key.strip() != "spread" or not is_spread(value):
        raise InvalidArgument(f"{text!r} is not a preference: write it like spread=node.labels.zone")
    return SpreadPreference(value)


def generic_resource(text: str) -> GenericResource:
    """Parse a reservation of a generic resource, such as `gpu=2`."""
    kind, equals, count = text.partition("=")
    if not equals or not kind.strip() or not re.fullmatch(r"[1-9]\d{0,8}", count):
        raise InvalidArgument(
            f"{text!r} is not a generic resource: write KIND=COUNT, such as gpu=2; the "
            "scheduler chooses which ones a task gets"
        )
    return GenericResource(kind=kind.strip(), count=int(count))


def placement_rules(text: str) -> PlacementRules | None:
    """Parse the rules; None for `spread` and `none`."""
    if text.strip().lower() in ("spread", "none"):
        return None
    pack, names = False, {"near": list[str](), "away": list[str]()}
    for key, value in pairs(text) or [("", None)]:
        if key == "pack" and value is None:
            pack = True
        elif key in names and value is not None:
            names[key].append(value.strip())
        else:
            raise InvalidArgument(f"{text!r}: {key!r} is not a rule; {_REMEDY}")
    return PlacementRules(pack, tuple(names["near"]), tuple(names["away"]))

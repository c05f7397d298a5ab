"""The value of `--place`: `pack`, `near=db,away=cache`."""

from covey.errors import InvalidArgument
from covey.model.specs import PlacementRules

from .pairs import pairs

_REMEDY = "write pack, near=SERVICE or away=SERVICE, with commas between them; or spread for none"


def placement_rules(text: str) -> PlacementRules | None:
    """Parse the rules; None for `spread` and `none`."""
    if text.strip() in ("spread", "none"):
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

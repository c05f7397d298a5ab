"""The value of `--update-max-errors`: `5%` or `5%,watch=2m`."""

import re

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns
from covey.model.specs import ErrorLimit

from .pairs import pairs

_REMEDY = "write a percentage, perhaps with watch=DURATION, as in 5%,watch=2m; or none"
_PERCENTAGE = re.compile(r"([0-9]{1,2}(?:\.[0-9]{1,3})?) ?%")


def error_limit(text: str) -> ErrorLimit | None:
    """Parse the settings; None for `none`."""
    if text.strip().lower() == "none":
        return None
    (share, given), *rest = pairs(text) or [("", None)]
    if given is not None or not (found := _PERCENTAGE.fullmatch(share)):
        raise InvalidArgument(f"{text!r} does not begin with a percentage below 100%; {_REMEDY}")
    match rest:
        case []:
            return ErrorLimit(float(found[1]))
        case [("watch", str(duration))]:
            return ErrorLimit(float(found[1]), duration_ns(duration.strip()))
        case _:
            raise InvalidArgument(f"{text!r} has an unknown, empty or repeated setting; {_REMEDY}")

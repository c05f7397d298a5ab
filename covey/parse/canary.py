"""The value of `--update-canary`: `2`, `all,preview=web-next` or `1,promote=5m`."""

from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns
from covey.model.specs import Canary

from .pairs import pairs

_REMEDY = (
    "write a number or all, perhaps with preview=NAME and promote=DURATION, as in 2,promote=5m; or 0 for none"
)
_DIGITS_MAX = 9


def canary(text: str) -> Canary | None:
    """Parse the settings; None for `0` and `none`."""
    if text.strip().lower() in ("0", "none"):
        return None
    (count, given), *rest = pairs(text) or [("", None)]
    is_number = count.isascii() and count.isdecimal() and len(count) <= _DIGITS_MAX and int(count) > 0
    if given is not None or not (is_number or count == "all"):
        raise InvalidArgument(f"{text!r} does not begin with the number of canaries; {_REMEDY}")
    settings = dict[str, str]()
    for key, value in rest:
        if key not in ("preview", "promote") or key in settings or not (value := (value or "").strip()):
            raise InvalidArgument(f"{text!r}: {key!r} is unknown, has no value, or is there twice; {_REMEDY}")
        settings[key] = value
    promote_ns = duration_ns(settings.get("promote", "0"))
    if "promote" in settings and not promote_ns:
        raise InvalidArgument(f"{text!r}: promote is 0; use 1s or more, or leave it out to promote manually")
    return Canary(int(count) if is_number else 0, settings.get("preview", ""), promote_ns)

"""The value of `--standby`: `on`, an interval, or `off`."""

from covey import limits
from covey.errors import InvalidArgument
from covey.model.quantity import duration_ns


def standby_ns(text: str) -> int:
    """Parse the interval between two snapshots; 0 for no standby."""
    word = text.strip().lower()
    if word in ("on", "true"):
        return limits.standby_interval_ns
    if word in ("off", "false", "none"):
        return 0
    try:
        ns = duration_ns(word)
    except InvalidArgument:
        ns = 0
    if not limits.standby_interval_ns_min <= ns <= limits.standby_interval_ns_max:
        raise InvalidArgument(
            f"{text!r} is not an interval of a standby: write on, a duration from 1s to 1h, or off"
        )
    return ns

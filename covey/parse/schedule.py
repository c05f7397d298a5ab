"""The value of `--schedule`: `30 2 * * * zone=Europe/Berlin overlap=wait`."""

from covey.errors import InvalidArgument
from covey.model.services.cron import zone_spelling
from covey.model.specs import Schedule
from covey.model.states import Overlap

_KEYS = {
    "zone": "zone",
    "tz": "zone",
    "cron_tz": "zone",
    "overlap": "overlap",
}  # crontabs have the two others
_SWITCHES = ("true", "false", "on", "off", "yes", "no")
_OVERLAPS = {each.name.lower(): each for each in Overlap}


def schedule(text: str) -> Schedule | None:
    """Parse a schedule; None for `none`. Managers check the times and the zone."""
    if text.strip().lower() == "none":
        return None
    fields, settings = list[str](), dict[str, str]()
    for word in text.split():
        key, equals, value = word.partition("=")
        if not equals:
            fields.append(word.lower() if word.startswith("@") else word)
        elif (name := _KEYS.get(key.lower())) is None:
            raise InvalidArgument(
                f"{text!r}: {key!r} is not a schedule setting; valid settings: zone and overlap"
            )
        elif settings.setdefault(name, value) != value:
            raise InvalidArgument(f"{text!r} has {name} twice; give it once")
    if not fields or " ".join(fields).lower() in _SWITCHES:
        raise InvalidArgument(f"{text!r} has no schedule; write it like '30 2 * * *' or @daily, or none")
    if (overlap := _OVERLAPS.get(settings.get("overlap", "skip").lower())) is None:
        raise InvalidArgument(
            f"{text!r}: overlap is {settings['overlap']!r}, but a job has one run at a time; use skip, wait or replace"
        )
    return Schedule(" ".join(fields), zone_spelling(settings.get("zone", "")), overlap)

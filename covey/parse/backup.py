"""The value of `--backup`: `30 2 * * * keep-daily=7 keep-weekly=4`."""

import posixpath

from covey.errors import InvalidArgument
from covey.model.backup_schedules import DEFAULT, NEVER, NONE
from covey.model.quantity import duration_ns
from covey.model.specs import BackupPolicy, Retention

from .schedule import schedule

_KEEP = tuple(f"keep-{period}" for period in Retention.__struct_fields__)
_OTHERS = ("time-limit", "data", "dump-covers", "shrink-guard", "check-data")
_ZONE = ("zone", "tz", "cron_tz")
_COUNT_DIGITS_MAX = 6


def backup_policy(text: str) -> BackupPolicy | None:
    """Parse the settings of backups; None for `none` and `default`. Managers check the times and the zone."""
    if text.strip().lower() in (NONE, DEFAULT):
        return None
    times, settings = list[str](), dict[str, str]()
    for word in text.split():
        key, equals, value = word.partition("=")
        if not equals or (key := key.lower()) in _ZONE:
            times.append(word)
        elif key not in (*_KEEP, *_OTHERS):
            raise InvalidArgument(
                f"{text!r}: {key!r} is not a backup setting; valid settings: {', '.join((*_KEEP, 'zone', *_OTHERS))}"
            )
        elif settings.setdefault(key, value) != value:
            raise InvalidArgument(f"{text!r} has {key} twice; give it once")
    if all("=" in word for word in times) or (when := schedule(" ".join(times))) is None:
        raise InvalidArgument(
            f"{text!r} has no schedule; write it like '30 2 * * * keep-daily=7', default or none"
        )
    keep = Retention(*(_count(key, settings[key]) if key in settings else 0 for key in _KEEP))
    if settings.get("data", "external").lower() != "external":
        raise InvalidArgument(
            f"data={settings['data']} is not known; write data=external if what is dumped outlives the task, or leave "
            "it out"
        )
    limit_ns = _limit_ns(settings["time-limit"]) if "time-limit" in settings else 0
    return BackupPolicy(
        when.cron,
        when.zone,
        keep,
        limit_ns,
        external_data="data" in settings,
        dump_covers=_paths(settings["dump-covers"]) if "dump-covers" in settings else (),
        no_shrink_guard=_is_off("shrink-guard", settings),
        no_data_check=_is_off("check-data", settings),
    )


def cluster_setting(text: str, default: BackupPolicy) -> BackupPolicy:
    """Parse a schedule that is a setting of the cluster."""
    return backup_policy(text) or (NEVER if text.strip().lower() == NONE else default)


def _is_off(key: str, settings: dict[str, str]) -> bool:
    if (value := settings.get(key, "on").lower()) not in ("on", "off"):
        raise InvalidArgument(f"{key}={settings[key]} is not known; write {key}=off, or leave it out")
    return value == "off"


def _paths(text: str) -> tuple[str, ...]:
    if text.lower() == "none":
        return ("none",)
    if not all(each.startswith("/") for each in text.split(",")):
        raise InvalidArgument(
            f"dump-covers={text} does not say where volumes are mounted; write it like dump-covers=/db,/wal, or none"
        )
    return tuple(sorted({posixpath.normpath(each) for each in text.split(",")}))


def _count(key: str, text: str) -> int:
    if not (text.isascii() and text.isdecimal() and len(text) <= _COUNT_DIGITS_MAX and int(text)):
        raise InvalidArgument(
            f"{key}={text} is not a number of backups from 1 to 999999; write it like {key}=7, followed by a space"
        )
    return int(text)


def _limit_ns(text: str) -> int:
    try:
        ns = duration_ns(text)
    except InvalidArgument:
        ns = 0
    if ns <= 0:
        raise InvalidArgument(
            f"time-limit={text} is not a time limit; write a number and a unit, such as 30m or 12h"
        )
    return ns

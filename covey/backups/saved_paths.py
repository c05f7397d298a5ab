"""Finds the backup that has a path, for `covey backup files` and `cp`. Pure."""

import posixpath
from collections.abc import Sequence

from covey.archives.entry import shown
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.backups import DUMP_FILE, SeriesEntry, slot_name
from covey.model.names import listed

from .selection import ChosenBackup, ambiguity_text, chosen_by, is_meant, newest_backup

DUMP_PATH = DUMP_FILE.encode()


def backup_path(text: bytes) -> bytes:
    """Normalize a path in a backup: `DUMP_PATH`, an absolute path, or empty for everything."""
    if b"\0" in text:
        raise InvalidArgument(f"{shown(text)} is not a path; write one like /data/report.pdf")
    return text if text in (b"", DUMP_PATH) else posixpath.normpath(b"/" + text.lstrip(b"/"))


def shown_top(chosen: ChosenBackup) -> bytes:
    """Return the path of a backup's top: `DUMP_PATH`, or where its volume was mounted. Release 0.4.0 noted no path."""
    return backup_path(chosen.backup.path.encode() or b"/") if chosen.series.source.volume else DUMP_PATH


def maybe_covered(all_series: Sequence[SeriesEntry], dump: ChosenBackup) -> list[ChosenBackup]:
    """Return the newest backups of the volumes that a command's dump stands for only because it lacks `dump-covers`."""
    source, backup = dump.series.source, dump.backup
    if source.volume or backup.database or backup.covers or len(source.lineages) < 2:
        return []
    of_slot = (each for each in all_series if each.backups and slot_name(each.source) == slot_name(source))
    return [
        ChosenBackup(e, newest_backup(e))
        for e in of_slot
        if e.source.volume and e.source.lineage in source.lineages
    ]


def choose_for_path(
    all_series: Sequence[SeriesEntry], name: str, path: bytes, *, above: bool
) -> list[ChosenBackup]:
    """Choose the backup that has a path, and then those of the volumes below it. Like a restore, this does not guess.

    With `above`, no backup needs to have the path itself.
    """

    def holds(top: bytes, inner: bytes) -> bool:
        return not top or inner == top or inner.startswith(top.rstrip(b"/") + b"/")

    dumps = [each for each in all_series if each.backups and not each.source.volume and is_meant(each, name)]
    # The dump counts even if the database has been saved as files since.
    found = sorted(chosen_by(dumps if dumps and path == DUMP_PATH else all_series, name), key=shown_top)
    if ":" not in name:
        more = [each for dump in found for each in maybe_covered(all_series, dump) if each not in found]
        found = sorted([*found, *more], key=shown_top)
    if not found[0].series.source.service:  # these have the cluster's keys
        raise InvalidArgument(
            f"{name} is a backup of the cluster itself, which is only restored as a whole; name a service"
        )
    tops = list(dict.fromkeys(map(shown_top, found)))
    own = max((each for each in tops if holds(each, path)), key=len, default=None)
    chosen = [each for each in found if shown_top(each) == own or holds(path, shown_top(each))]
    if not chosen or (own is None and not above):
        raise NotFound(
            f"{shown(path) or 'an empty path'} is in no backup of {name}; name {listed([*map(shown, tops)])}, or a "
            "path below a volume's mount point"
        )
    slots = {slot_name(each.series.source) for each in chosen}
    if len(slots) > 1 or len(set(map(shown_top, chosen))) < len(chosen):
        raise FailedPrecondition(ambiguity_text([name], chosen))
    return chosen

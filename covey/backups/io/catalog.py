"""The series of a destination, their keys and their whole backups. It knows nothing of a cluster.

A series is the repository `NAME`. Damage is never repaired in place: the series goes on in `NAME.1`, and so on, and the
backups in the earlier repositories are listed, restored and removed like the others.
"""

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Collection, Iterable, Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.backups.destination import Repository
from covey.backups.retention import in_order
from covey.backups.selection import series_meant
from covey.backups.tags import WHOLE, backup_of, tags_of
from covey.errors import Corrupt, FailedPrecondition, NotFound, Unauthenticated, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource

from .restic import Restic, ResticSnapshot, SnapshotList

CATALOG = "catalog"
_KEY_FILE = "key"
_ID_CHARS = 8  # as restic shows them
_LISTED_AT_ONCE = 3  # each restic takes a processor and 60 MB to derive its key
_REPOSITORIES_MAX = 1_000  # of a series, whatever its entry says


class SeriesContents(NamedTuple):
    """A series with its backups. The rest is of its present repository: the snapshots, and what is wrong with it."""

    series: SeriesEntry
    snapshots: Sequence[ResticSnapshot]
    damage: str

    def newest_has(self, tag: str) -> bool:
        """Tell whether the newest backup is in the present repository, and has a tag."""
        ids = {each.id[:_ID_CHARS] for each in self.snapshots if tag in (each.tags or ())}
        return any(each.id in ids for each in self.series.backups[-1:])

    @property
    def unfinished(self) -> list[str]:
        """The snapshots that are not whole. Storage that deletes nothing keeps each whole one without its tags, too."""
        tagged = {each.facts.get("saved-as") for each in self.snapshots}
        return [e.id for e in self.snapshots if WHOLE not in e.facts and e.id[:_ID_CHARS] not in tagged]


class _DamagedCatalog(Unavailable):
    """It is no `Corrupt`, which would be taken for damage of a series."""


class Catalog:
    """One destination. It remembers the keys that it has read. Callers do one thing at a time with a series.

    `damage` says why series may have been missing when they were last listed.
    """

    def __init__(self, destination: Repository) -> None:
        self.destination = destination
        self.damage = ""
        self._restic = Restic(destination.below(CATALOG))
        self._keys = dict[str, str]()

    async def open(self, *, create: bool, hands_off: bool = False) -> bool:
        """Check that the password opens the catalog, and tell whether there was one.

        With `create`, one is made. One that exists is written to then, as a check, unless it is `hands_off`.
        """
        restic = Restic(self.destination.below(CATALOG), limits.backup_check_timeout_s)
        try:
            await (
                restic.keys() if create and not hands_off else restic.snapshots()
            )  # the first takes a lock, and so tries to write
        except NotFound:
            if create:
                await self._create()
            return False
        except Unauthenticated:
            raise self._wrong_password() from None
        except Corrupt as error:
            raise _damaged_catalog(error) from None
        return True

    async def _create(self) -> None:
        """Create the catalog. The server has answered, so it gets its time: an interrupted `init` leaves a key behind."""
        try:
            await self._restic.create()
            await (
                self._restic.snapshots()
            )  # restic 0.14 creates one beside such a key, and then cannot open it
        except Corrupt as error:
            raise _damaged_catalog(error) from None

    async def require(self) -> None:
        """Check, without writing, that there are backups which the password opens."""
        if not await self.open(create=False):
            raise NotFound(f"there are no backups at {self.destination.shown}; check RESTIC_REPOSITORY")

    def _wrong_password(self) -> FailedPrecondition:
        return FailedPrecondition(
            f"RESTIC_PASSWORD does not open the backups at {self.destination.shown}; give theirs. "
            "To change it, or complete an interrupted change, use `covey backup password`"
        )

    async def _entries(self) -> dict[str, ResticSnapshot]:
        """Read the newest entry of each series."""
        try:
            snapshots, damage = await self._restic.snapshots()
        except Unauthenticated:
            raise self._wrong_password() from None
        except NotFound:
            raise Unavailable(
                f"the catalog of backups at {self.destination.shown} is gone; check the storage, or begin anew with "
                "`covey backup destination SECRET`"
            ) from None
        except Corrupt as error:
            raise _damaged_catalog(error) from None
        self.damage = (
            damage and f"the catalog is damaged, so series or their newest backups may be missing: {damage}"
        )
        return {each.facts["series"]: each for each in snapshots if "series" in each.facts}

    async def series(self, *, removed: bool = False) -> list[SeriesEntry]:
        """List the series by name, without their backups. Those that were `removed` still have a repository."""
        entries = await self._entries()
        return [_entry(each) for _, each in sorted(entries.items()) if removed or "removed" not in each.facts]

    async def listed(self, names: Collection[str], *, beside: bool = False) -> list[SeriesEntry]:
        """Read the series that these names mean, or all, with their backups; also those saved `beside` their dumps."""
        present = await self.series()
        found = await self._with_backups(series_meant(present, names) if names else present)
        others = {name for each in found for backup in each.backups for name in backup.beside if beside}
        others -= {each.name for each in found}
        return found + await self._with_backups(each for each in present if each.name in others)

    async def _with_backups(self, some: Iterable[SeriesEntry]) -> list[SeriesEntry]:
        turns = asyncio.Semaphore(_LISTED_AT_ONCE)

        async def of(series: SeriesEntry) -> SeriesEntry:
            async with turns:
                return (await self.contents(series)).series

        listings = [asyncio.ensure_future(of(each)) for each in some]
        try:
            return list(await asyncio.gather(*listings))
        finally:
            await cancel_and_wait(*listings)

    async def entry(self, name: str) -> SeriesEntry | None:
        """Return a series without its backups; None if it is not listed."""
        return next((each for each in await self.series() if each.name == name), None)

    async def contents(self, series: SeriesEntry) -> SeriesContents:
        """Read the backups of a series, from all of its repositories."""
        backups, unreadable, found = list[Backup](), "", SnapshotList([])
        for number in range(series.damaged_repositories + 1):
            found = await self._snapshots(series, number)
            whole = [
                backup_of(each.id[:_ID_CHARS], each.at_ns, each.tags or (), number)
                for each in found.snapshots
                if WHOLE in each.facts
            ]
            backups += whole
            unreadable = found.damage or ("" if whole else unreadable)
        series = replace(series, backups=tuple(in_order(backups)), unreadable=unreadable)
        return SeriesContents(series, *found)

    async def _snapshots(self, series: SeriesEntry, number: int) -> SnapshotList:
        try:
            try:
                return await Restic(self.destination.below(_directory(series, number))).snapshots()
            except Unauthenticated:  # a change of the password is under way, or the owner's key is lost
                return await Restic(await self.repository(series, number)).snapshots()
        except NotFound:
            return SnapshotList([], "its repository is gone, or was never completed")
        except Unauthenticated:
            return SnapshotList([], "no key opens its repository")
        except Corrupt as error:
            return SnapshotList([], str(error))

    async def repository(self, series: SeriesEntry, number: int | None = None) -> Repository:
        """Return the present repository of a series, or another, with its own key, which is all that a node may have."""
        name = series.name
        if name not in self._keys:
            if (entry := (await self._entries()).get(name)) is None:
                raise NotFound(f"there is no series {name}; `covey backup ls` lists them")
            try:
                self._keys[name] = await self._restic.read_text(entry.id, _KEY_FILE)
            except Corrupt as error:
                raise _DamagedCatalog(
                    f"the key of series {name} is lost, since {error}; "
                    "`covey backup destination SECRET` gives it a new one"
                ) from None
        return self.destination.below(_directory(series, number), self._keys[name])

    async def begin(self, series: SeriesEntry, *, has_backups: bool = False) -> SeriesEntry:
        """Make a series ready for backups, and return it as the catalog has it. It completes what is left undone.

        Nothing is created over the remains of a repository that `has_backups`, and nothing in a damaged one:
        `contents` then says what is wrong.
        """
        entry = (await self._entries()).get(series.name)
        self._keys.pop(series.name, None)
        series, key = await self._with_all_repositories(series) if entry is None else _entry(entry), ""
        if entry is not None:
            with suppress(_DamagedCatalog):  # the owner's password lets a new key in
                key = (await self.repository(series)).password
        if (
            entry is None or not key or "removed" in entry.facts
        ):  # first, so that no repository is ever unknown
            await self._append(series, key or secrets.token_urlsafe(32), entry)
        for number in range(series.damaged_repositories + 1):
            await self._make_ready(
                series, number, may_create=number == series.damaged_repositories and not has_backups
            )
        return series

    async def _with_all_repositories(self, series: SeriesEntry) -> SeriesEntry:
        """Look for the repositories that a series had before its entry was lost."""
        while True:
            later = replace(series, damaged_repositories=series.damaged_repositories + 1)
            try:
                with suppress(Corrupt, Unauthenticated):
                    await Restic(self.destination.below(_directory(later))).snapshots()
            except NotFound:
                return series
            series = later

    async def _make_ready(self, series: SeriesEntry, number: int, *, may_create: bool) -> None:
        own = await self.repository(series, number)
        owner = Restic(self.destination.below(_directory(series, number)))
        with suppress(Corrupt, Unauthenticated):
            try:
                await Restic(own).snapshots()
            except NotFound:
                if may_create:
                    await owner.create()
                    await owner.add_key(own.password)
            except Unauthenticated:
                await owner.add_key(own.password)

    async def leave_damaged(self, series: SeriesEntry) -> SeriesEntry:
        """Go on with a series in a new repository, so that no later backup shares data with a damaged one."""
        series = replace(series, damaged_repositories=series.damaged_repositories + 1)
        await self._make_ready(series, series.damaged_repositories, may_create=True)
        key = (await self.repository(series)).password
        await self._append(series, key, (await self._entries()).get(series.name))
        return series

    async def renew_lost_keys(self) -> bool:
        """Give a new key to each series whose own cannot be read. Tells whether the catalog has damage."""
        try:
            await self._restic.check(limits.backup_data_read_bytes)
        except Corrupt:
            for series in await self.series():
                await self.begin(series, has_backups=True)
            return True
        return False

    async def _append(self, series: SeriesEntry, key: str, before: ResticSnapshot | None, *tags: str) -> None:
        async def data() -> AsyncIterator[bytes]:
            yield key.encode()

        # The newest counts, whatever the clock.
        at_ns = max(time.time_ns(), before.at_ns + 10**9 if before else 0)
        try:
            await self._restic.save(_KEY_FILE, data(), at_ns, (*_tags(series), *tags))
        except Corrupt as error:
            raise _damaged_catalog(error) from None
        self._keys[series.name] = key

    async def commit(self, series: SeriesEntry, made: Backup) -> tuple[Backup, SeriesContents]:
        """Mark the snapshot `made.id` as whole, now that its producer has succeeded. That gives it another id."""
        mark = f"saved-as={made.id[:_ID_CHARS]}"
        await Restic(await self.repository(series)).add_tags(made.id, (*tags_of(made), mark))
        contents = await self.contents(series)
        ids = {each.id[:_ID_CHARS] for each in contents.snapshots if mark in (each.tags or ())}
        if (whole := next((each for each in contents.series.backups if each.id in ids), None)) is None:
            raise Unavailable(
                f"the new backup is not in series {series.name}; check that all nodes reach the same storage"
            )
        return whole, contents

    async def forget(
        self, contents: SeriesContents, backups: Collection[Backup], *, prune: bool = False
    ) -> None:
        """Remove these backups, and the snapshots that are not whole. With `prune`, also the data of failed attempts."""
        series, present = contents.series, contents.series.damaged_repositories
        ids = [*(each.id for each in backups if each.repository == present), *contents.unfinished]
        if ids or prune:
            await Restic(await self.repository(series)).forget(ids)
        for number in {each.repository for each in backups} - {present}:
            ids = [each.id for each in backups if each.repository == number]
            restic = Restic(await self.repository(series, number))
            await restic.forget(ids, prune=False)  # restic prunes no damaged data that a snapshot needs
            if all(each.id in ids for each in series.backups if each.repository == number):
                with suppress(Corrupt):  # only its owner can delete what restic cannot read
                    await restic.forget([each.id for each in (await restic.snapshots()).snapshots])

    async def remove(self, series: SeriesEntry, ids: Collection[str] = ()) -> None:
        """Remove these backups of a series, or else all, and the series from the list."""
        contents = await self.contents(series)
        going = [each for each in contents.series.backups if not ids or each.id in ids]
        try:
            await self.forget(contents, going, prune=not contents.damage)
        except Corrupt:  # it has forgotten them, and then cannot prune
            if {each.id for each in going} & {e.id for e in (await self.contents(series)).series.backups}:
                raise
        if not ids:
            key = (await self.repository(series)).password
            await self._append(series, key, (await self._entries()).get(series.name), "removed")

    async def set_password_of(self, series: SeriesEntry, password: str) -> None:
        """Leave a series with its own key, and one for this password. It works whatever password it had."""
        for number in range(series.damaged_repositories + 1):
            with suppress(NotFound, Corrupt):  # nobody can open it
                await self._set_password_of(series, number, password)

    async def _set_password_of(self, series: SeriesEntry, number: int, password: str) -> None:
        own = await self.repository(series, number)
        restic = Restic(own)
        try:
            keys = await restic.keys()
        except Unauthenticated:  # `begin` was interrupted before it added the key
            await Restic(self.destination.below(_directory(series, number))).add_key(own.password)
            keys = await restic.keys()
        await restic.add_key(password)
        for key in keys:
            if not key.current:
                await restic.remove_key(key.id)

    async def set_password(self, password: str) -> None:
        """Change the password of the catalog itself, after that of all series. This object is of no use afterwards."""
        await self._restic.change_password(password)


def _directory(series: SeriesEntry, number: int | None = None) -> str:
    number = series.damaged_repositories if number is None else number
    return f"{series.name}.{number}" if number else series.name


def _damaged_catalog(error: Corrupt) -> Unavailable:
    return _DamagedCatalog(
        f"the catalog {error}; bring back its files, or move that directory away and run `covey backup destination "
        "SECRET`: the series that are being written are entered again"
    )


def _tags(series: SeriesEntry) -> list[str]:
    source = series.source
    facts = {
        "series": series.name,
        "service": source.service,
        "place": source.place,
        "volume": source.volume,
        "lineage": source.lineage,
        "node": series.node.replace(",", ""),  # restic splits tags at commas
        "damaged": str(series.damaged_repositories or ""),
    }
    return [f"{key}={value}" for key, value in facts.items() if value]


def _entry(snapshot: ResticSnapshot) -> SeriesEntry:
    facts = snapshot.facts
    source = BackupSource(*(facts.get(key, "") for key in ("service", "place", "volume", "lineage")))
    damaged = facts.get("damaged", "")
    count = min(int(damaged), _REPOSITORIES_MAX) if damaged.isdecimal() else 0
    return SeriesEntry(facts["series"], source, facts.get("node", ""), damaged_repositories=count)

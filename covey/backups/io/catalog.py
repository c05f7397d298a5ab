"""The series of a destination, their keys and their whole backups. This module knows nothing of a cluster.

The catalog is the restic repository `catalog`. Each of its snapshots is an *entry*: the tags describe a series, and the
only file has the key of that series. To change an entry, a new one is appended; the newest entry of a series counts.

The backups of a series are in the repository `NAME`. A damaged repository is never repaired: the series continues in
`NAME.1`, then `NAME.2`, and so on. Backups in the earlier repositories are listed, restored and removed like the
others.

All repositories are one level below the destination, because a REST server allows two and may need one for its user.
Listing by the storage's own protocol would need three more clients, and a REST server cannot list at all. restic cannot
delete a repository, so a removed series leaves an empty one. A leader that dies while it prunes leaves a lock, which
delays that series by up to 30 minutes.
"""

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from msgspec.structs import replace

from covey import limits
from covey.backups.destination import Repository
from covey.backups.retention import in_order
from covey.backups.selection import is_meant, series_meant
from covey.backups.tags import WHOLE, backup_of, tags_of
from covey.errors import Corrupt, CoveyError, FailedPrecondition, NotFound, Unauthenticated, Unavailable
from covey.io.waiting import cancel_and_wait
from covey.model.backups import Backup, SeriesEntry
from covey.model.objects import BackupSource

from .restic import Restic, ResticSnapshot, SnapshotList

CATALOG = "catalog"
_KEY_FILE = "key"
_ID_CHARS = 8  # as restic shows them
_LISTED_AT_ONCE = 3  # each restic takes a processor and 60 MB to derive its key
_REPOSITORIES_MAX = 1_000  # of one series; a larger number in its entry is cut down to this


class SeriesContents(NamedTuple):
    """A series with all its backups. `snapshots` and `damage` are those of its current repository only."""

    series: SeriesEntry
    snapshots: Sequence[ResticSnapshot]
    damage: str

    def newest_has(self, tag: str) -> bool:
        """Tell whether the newest backup is in the current repository, and has this tag."""
        ids = {each.id[:_ID_CHARS] for each in self.snapshots if tag in (each.tags or ())}
        return any(each.id in ids for each in self.series.backups[-1:])

    @property
    def unfinished(self) -> list[str]:
        """The ids of the snapshots that never became whole backups.

        To tag a snapshot as whole, restic writes a new snapshot and deletes the original. On append-only storage the
        original stays, without tags. It is not counted here: the tag `saved-as` of the whole backup names it.
        """
        tagged = {each.facts.get("saved-as") for each in self.snapshots}
        return [e.id for e in self.snapshots if WHOLE not in e.facts and e.id[:_ID_CHARS] not in tagged]


class _DamagedCatalog(Unavailable):
    """The catalog itself is damaged. This is not a `Corrupt`, because callers take that for damage of a series."""


class Catalog:
    """The catalog of one destination. It caches the keys that it has read.

    Callers must not run two operations on the same series at once. If `damage` is set, the last listing may have missed
    series, and the text says why.
    """

    def __init__(self, destination: Repository) -> None:
        self.destination = destination
        self.damage = ""
        self._restic = Restic(destination.below(CATALOG))
        self._keys = dict[str, str]()
        self._key_ids = dict[tuple[str, bool], str]()  # by directory, and by whether it is the owner's key

    async def open(self, *, create: bool, read_only: bool = False) -> bool:
        """Check that the password opens the catalog. Returns whether the catalog existed.

        With `create`, a missing catalog is created. An existing one is then tested for write access, unless
        `read_only`.
        """
        restic = Restic(self.destination.below(CATALOG), limits.backup_check_timeout_s)
        try:
            # Listing the keys takes a lock, and so shows that writing works.
            await (restic.keys() if create and not read_only else restic.snapshots())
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
        """Create the catalog.

        This has the normal timeout, not the short one of `open`: the server is known to answer by now, and an
        interrupted `restic init` leaves a key behind.
        """
        try:
            await self._restic.create()
            # Check the result. If an earlier `init` has left a key, restic 0.14 creates a repository that it cannot open.
            await self._restic.snapshots()
        except Corrupt as error:
            raise _damaged_catalog(error) from None

    async def require(self) -> None:
        """Check, without writing, that the catalog exists and that the password opens it."""
        if not await self.open(create=False):
            raise NotFound(f"there are no backups at {self.destination.shown}; check RESTIC_REPOSITORY")

    def _wrong_password(self) -> FailedPrecondition:
        return FailedPrecondition(
            f"RESTIC_PASSWORD is wrong for the backups at {self.destination.shown}; set the password that they were "
            "made with. To change it, or complete an interrupted change, use `covey backup password`"
        )

    async def _entries(self) -> dict[str, ResticSnapshot]:
        """Read the newest entry of each series."""
        try:
            snapshots, damage = await self._restic.snapshots()
        except Unauthenticated:
            raise self._wrong_password() from None
        except NotFound:
            raise Unavailable(
                f"the catalog of backups at {self.destination.shown} is missing; check the "
                "storage, or create a new catalog with `covey backup destination SECRET`"
            ) from None
        except Corrupt as error:
            raise _damaged_catalog(error) from None
        self.damage = (
            damage and f"the catalog is damaged, so series or their newest backups may be missing: {damage}"
        )
        return {each.facts["series"]: each for each in snapshots if "series" in each.facts}

    async def series(self, *, removed: bool = False) -> list[SeriesEntry]:
        """List the series in the order of their names, without their backups.

        With `removed`, include the series that were removed; their repositories still exist.
        """
        entries = await self._entries()
        return [_entry(each) for _, each in sorted(entries.items()) if removed or "removed" not in each.facts]

    async def listed(
        self,
        names: Collection[str],
        *,
        beside: bool = False,
        shared: Mapping[str, Collection[str]] | None = None,
    ) -> list[SeriesEntry]:
        """Read the series that the names mean, with their backups; all series if there are no names.

        With `beside`, also read the series of the volumes that were saved beside the dumps among them. A name also
        means the series that `shared` has for it.
        """
        present = await self.series()
        wanted = list[str]()
        for name in names:
            more = [each.name for each in present if each.name in (shared or {}).get(name, ())]
            wanted += [name, *more] if not more or any(is_meant(each, name) for each in present) else more
        found = await self._with_backups(series_meant(present, wanted) if names else present)
        others = {name for each in found for backup in each.backups for name in backup.beside if beside}
        others -= {each.name for each in found}
        return found + await self._with_backups(each for each in present if each.name in others)

    async def _with_backups(self, some: Iterable[SeriesEntry]) -> list[SeriesEntry]:
        semaphore = asyncio.Semaphore(_LISTED_AT_ONCE)

        async def read(series: SeriesEntry) -> SeriesEntry:
            async with semaphore:
                return (await self.contents(series)).series

        listings = [asyncio.ensure_future(read(each)) for each in some]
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
                replace(
                    backup_of(each.id[:_ID_CHARS], each.at_ns, each.tags or (), number), is_tree=each.is_tree
                )
                for each in found.snapshots
                if WHOLE in each.facts
            ]
            backups += whole
            # Damage in an earlier repository cannot hide the newest backup once a later repository has a backup.
            unreadable = found.damage or ("" if whole else unreadable)
        series = replace(series, backups=tuple(in_order(backups)), unreadable=unreadable)
        return SeriesContents(series, *found)

    async def _snapshots(self, series: SeriesEntry, number: int) -> SnapshotList:
        """List the snapshots in one repository of a series.

        A repository that is missing, damaged or opened by no key raises nothing: the result's `damage` says so.
        """
        try:
            try:
                return await Restic(self._below(_directory(series, number))).snapshots()
            except Unauthenticated:
                # The password is being changed, or this repository has lost the owner's key. Try the key of the series.
                return await Restic(await self.repository(series, number)).snapshots()
        except NotFound:
            return SnapshotList([], "its repository is missing, or was never completed")
        except Unauthenticated:
            return SnapshotList([], "no key opens its repository")
        except Corrupt as error:
            return SnapshotList([], str(error))

    async def repository(self, series: SeriesEntry, number: int | None = None) -> Repository:
        """Return the repository `number` of a series, by default the current one.

        Its password is the key of the series, not the owner's password, so the result may be sent to a node.
        """
        name = series.name
        if name not in self._keys:
            if (entry := (await self._entries()).get(name)) is None:
                raise NotFound(f"there is no series {name}; `covey backup ls` lists them")
            try:
                self._keys[name] = await self._restic.read_text(entry.id, _KEY_FILE)
            except Corrupt as error:
                raise _DamagedCatalog(
                    f"the key of series {name} is lost, since {error}; `covey backup "
                    "destination SECRET` creates a new key"
                ) from None
        return self._below(_directory(series, number), self._keys[name])

    def _below(self, directory: str, key: str = "") -> Repository:
        """Return a repository with the `key` of its series, or else the owner's password. See `_note_key_ids`."""
        found, id = self.destination.below(directory, key), self._key_ids.get((directory, not key))
        return replace(found, env=found.env | {"RESTIC_KEY_HINT": id}) if id else found

    async def _note_key_ids(self, series: SeriesEntry) -> None:
        """Find out which key belongs to which password, so that restic need not try both, for half a second each.

        An id that is missing or outdated costs only that time. So an error is left to the next call to report.
        """
        if (_directory(series), False) not in self._key_ids:
            with suppress(CoveyError):
                for key in await Restic(await self.repository(series)).keys():
                    self._key_ids[_directory(series), not key.current] = key.id

    async def begin(self, series: SeriesEntry, *, has_backups: bool = False) -> SeriesEntry:
        """Make a series ready for backups: give it an entry, a key and a repository. Returns it as the catalog has it.

        Only the missing steps are done, so this also completes a call that was interrupted.

        If the series `has_backups`, a missing repository is not created, since parts of the old one may still be there.
        A damaged repository is left as it is. In both cases `contents` then says what is wrong.
        """
        entry, key = (await self._entries()).get(series.name), ""
        self._keys.pop(series.name, None)
        series = await self._with_all_repositories(series) if entry is None else _entry(entry)
        if entry is not None:
            # A lost key is replaced: `_make_ready` adds the new key to the repositories, using the owner's password.
            with suppress(_DamagedCatalog):
                key = (await self.repository(series)).password
        # The catalog is written first, so that it lists every repository, even after an interruption.
        if entry is None or not key or "removed" in entry.facts:
            await self._append(series, key or secrets.token_urlsafe(32), entry)
        for number in range(series.damaged_repositories + 1):
            await self._make_ready(
                series, number, may_create=number == series.damaged_repositories and not has_backups
            )
        await self._note_key_ids(series)
        return series

    async def _with_all_repositories(self, series: SeriesEntry) -> SeriesEntry:
        """Set `damaged_repositories` of a series whose entry may have been lost, by probing for `NAME.1` and so on."""
        while True:
            later = replace(series, damaged_repositories=series.damaged_repositories + 1)
            try:
                with suppress(Corrupt, Unauthenticated):
                    await Restic(self.destination.below(_directory(later))).snapshots()
            except NotFound:
                return series
            series = later

    async def _make_ready(self, series: SeriesEntry, number: int, *, may_create: bool) -> None:
        """See to it that the key of a series opens its repository `number`.

        With `may_create`, a missing repository is created. Damage, and a repository that no password opens, raise
        nothing here: `contents` reports them.
        """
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

    async def move_to_new_repository(self, series: SeriesEntry) -> SeriesEntry:
        """Continue a series in a new repository, so that no later backup shares data with the damaged repository."""
        series = replace(series, damaged_repositories=series.damaged_repositories + 1)
        await self._make_ready(series, series.damaged_repositories, may_create=True)
        key = (await self.repository(series)).password
        await self._append(series, key, (await self._entries()).get(series.name))
        return series

    async def renew_lost_keys(self) -> bool:
        """Check the catalog. If it is damaged, replace the keys of series that cannot be read, and return True."""
        try:
            await self._restic.check(limits.backup_data_read_bytes)
        except Corrupt:
            for series in await self.series():
                await self.begin(series, has_backups=True)
            return True
        return False

    async def _append(self, series: SeriesEntry, key: str, before: ResticSnapshot | None, *tags: str) -> None:
        """Write a new entry for a series, which supersedes the entry `before`."""

        async def data() -> AsyncIterator[bytes]:
            yield key.encode()

        # The newest entry counts, so this one must be later than `before`, even if a clock was wrong.
        at_ns = max(time.time_ns(), before.at_ns + 10**9 if before else 0)
        try:
            await self._restic.save(_KEY_FILE, data(), at_ns, (*_tags(series), *tags))
        except Corrupt as error:
            raise _damaged_catalog(error) from None
        self._keys[series.name] = key

    async def commit(self, series: SeriesEntry, made: Backup) -> tuple[Backup, SeriesContents]:
        """Tag the snapshot `made.id` as a whole backup. Call this only once all its data has been written.

        Tagging changes the id of a snapshot. Returns the backup with its new id, and the new contents of the series.
        """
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
        """Remove these backups and the unfinished snapshots, and prune the data that only they needed.

        With `prune`, the current repository is pruned even if no snapshot is removed from it: failed attempts leave
        data.
        """
        series, current = contents.series, contents.series.damaged_repositories
        ids = [*(each.id for each in backups if each.repository == current), *contents.unfinished]
        if ids or prune:
            await Restic(await self.repository(series)).forget(ids)
        for number in {each.repository for each in backups} - {current}:
            ids = [each.id for each in backups if each.repository == number]
            restic = Restic(await self.repository(series, number))
            # This repository is damaged, and restic refuses to prune while a snapshot needs damaged data.
            await restic.forget(ids, prune=False)
            if all(each.id in ids for each in series.backups if each.repository == number):
                # Its last backup is gone, so remove all other snapshots, and prune. If restic cannot do that because of
                # the damage, the files stay until the user deletes the directory.
                with suppress(Corrupt):
                    await restic.forget([each.id for each in (await restic.snapshots()).snapshots])

    async def remove(self, series: SeriesEntry, ids: Collection[str] = ()) -> None:
        """Remove the backups with these ids. Without ids, remove all backups, and mark the series as removed."""
        contents = await self.contents(series)
        going = [each for each in contents.series.backups if not ids or each.id in ids]
        try:
            await self.forget(contents, going, prune=not contents.damage)
        except Corrupt:  # no failure if restic has removed the backups, and only the pruning has failed
            if {each.id for each in going} & {e.id for e in (await self.contents(series)).series.backups}:
                raise
        if not ids:
            key = (await self.repository(series)).password
            await self._append(series, key, (await self._entries()).get(series.name), "removed")

    async def set_password_of(self, series: SeriesEntry, password: str) -> None:
        """Make `password` the owner's password of a series, and remove all other keys but the key of the series.

        The repositories are opened by the key of the series, so this works whichever password they had before.
        """
        for number in range(series.damaged_repositories + 1):
            with suppress(NotFound, Corrupt):  # a missing or damaged repository opens with no password anyway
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
        """Change the password of the catalog itself. Call `set_password_of` for all series first.

        This object still has the old password, so it cannot be used afterwards.
        """
        await self._restic.change_password(password)


def _directory(series: SeriesEntry, number: int | None = None) -> str:
    """Name the directory of the repository `number` of a series, by default of the current one."""
    number = series.damaged_repositories if number is None else number
    return f"{series.name}.{number}" if number else series.name


def _damaged_catalog(error: Corrupt) -> Unavailable:
    return _DamagedCatalog(
        f"the catalog {error}; restore its files, or move that directory away and run `covey "
        "backup destination SECRET`: active series are then added again"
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

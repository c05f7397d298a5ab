"""The databases that Covey knows: where their files are, and how they are dumped and loaded. Pure."""

import posixpath
from collections.abc import Mapping
from typing import NamedTuple

from covey.errors import InvalidArgument


class Database(NamedTuple):
    """A kind of database.

    Its files are in or below `paths`, and where the `path_variables` of its official image say. In a kind whose
    `paths` have `{}`, people name the file. `needs_restart`: its program does not notice that a dump was loaded.
    """

    paths: tuple[str, ...]
    path_variables: tuple[str, ...] = ()
    needs_restart: bool = False

    @property
    def takes_path(self) -> bool:
        """Whether it is written `KIND:PATH`."""
        return "{}" in self.paths


DATABASES: Mapping[str, Database] = {
    "postgres": Database(("/var/lib/postgresql",), ("PGDATA", "POSTGRES_INITDB_WALDIR")),
    "mariadb": Database(("/var/lib/mysql",)),
    "redis": Database(("/data",)),
    "sqlite": Database(("{}", "{}-wal", "{}-shm", "{}-journal"), needs_restart=True),
}
_OTHER_NAMES = {"postgresql": "postgres", "pg": "postgres", "sqlite3": "sqlite"}


def database_setting(text: str) -> str:
    """Check the value of `--backup-database`, and return it as it is stored; empty for `none`."""
    kind, colon, path = text.strip().partition(":")
    kind = _OTHER_NAMES.get(kind.lower(), kind.lower())
    if kind in ("", "none") and not colon:
        return ""
    if kind not in DATABASES:
        raise InvalidArgument(
            f"{text!r} is no database that Covey knows; write postgres, mariadb, redis or sqlite:PATH, or dump another "
            "one with --backup-command"
        )
    if not DATABASES[kind].takes_path:
        if colon:
            raise InvalidArgument(f"{text!r}: {kind} takes no path; write only {kind}")
        return kind
    if not path.startswith("/") or path.endswith("/") or not path.isprintable():
        raise InvalidArgument(
            f"{text!r} does not name the database's file; write its whole path in the task, as in {kind}:/data/app.db"
        )
    return f"{kind}:{posixpath.normpath('/' + path.lstrip('/'))}"


def database_of(setting: str) -> tuple[Database, str]:
    """Return the kind that a setting names, and its path if it has one. Raises `InvalidArgument`."""
    kind, _, path = database_setting(setting).partition(":")
    if not kind:
        raise InvalidArgument(f"{setting!r} names no database")
    return DATABASES[kind], path


def database_paths(setting: str, env: Mapping[str, str]) -> list[str]:
    """List the files and directories of a database, in a task with these variables."""
    database, path = database_of(setting)
    named = (env.get(name, "") for name in database.path_variables)
    return [
        *(each.format(path) for each in database.paths),
        *(each for each in named if each.startswith("/")),
    ]

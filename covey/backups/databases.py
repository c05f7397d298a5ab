"""The databases that Covey knows: where their files are, and how they are dumped and loaded. Pure.

To add a database, add an entry to `DATABASES` and a script to `scripts/`.
`scripts/common.sh` says how a script is called.

A dump that Covey has chosen gives way to the files for any omission, a replica or standby, settings by `ALTER SYSTEM`,
`FLOAT` columns, other files in MongoDB's directory, or a missing password of the superuser. The manual has the limits
that most users meet. The others:

* All: `PGHOST` and the like are ignored. Backups and restores wait up to 5 minutes for the server. A `--command` waits
  until a recognized server listens beyond loopback, since official images first run a temporary one.
* PostgreSQL: tablespaces return to their paths, or to a new subdirectory if a bind mount there has another server's
  files. In a dump of version 11 or older, an error skips the rest of its database. From version 17, the functions of
  materialized views need their own `search_path`. `POSTGRES_USER` keeps its password if it needs one on the local
  socket, or is no superuser in the dump. In a bind mount, other databases and users stay, as with MariaDB.
* MariaDB: the dump has no time zone tables, which the image fills. Without root's password, databases are locked one by
  one, the dump fails at another user's view, trigger, routine or event, and its load at a row above
  `max_allowed_packet`.
* MongoDB: the dump of a standalone server needs a writable `/tmp`. That of a replica set fails if a collection is
  renamed meanwhile. A secondary can be dumped, but loads no dump. The dump of a single member initiates the set with
  that member's address, or else with 127.0.0.1; a `hostname` of the service avoids that. The tools count towards the
  task's memory limit, and connect to the command's `--port`, that of the socket in `/tmp`, or 27017.
* Redis: an ACL file in `/data` is restored first, so the restore needs the password of that time. For a password in a
  configuration file, the service also needs `REDIS_PASSWORD_FILE`.
* SQLite: the dump fails if the file is missing, damaged, or locked for 5 minutes. A restore places the file before the
  task starts, with its directory's owner. If no named volume has that directory, it loads into the running task.
"""

import posixpath
import re
import shlex
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from itertools import pairwise
from typing import NamedTuple

from covey.errors import InvalidArgument

from .dump_readers import DumpReader, MariadbReader, MongodbReader, PostgresReader

DUMP_EDGE_BYTES = 256  # how much of the beginning and of the end of a dump is checked to see that it is whole


class ScriptExit(IntEnum):
    """The exit codes by which a script says what is wrong, as in `scripts/common.sh`."""

    NO_PROGRAM = 90
    NOT_READY = 91
    NO_LOGIN = 92
    NO_PASSWORD_FILE = 93
    NO_DIRECTORY = 94
    NO_FILE = 95
    DAMAGED = 96
    NOT_LOADABLE = 97
    IS_LINK = 98


class DatabaseKind(NamedTuple):
    """A kind of database.

    - `paths`: the database's files, or directories that contain them. `{}` stands for the PATH of `KIND:PATH`, in a
      kind whose file the user has to name.
    - `path_variables`: environment variables of the official image that name further such paths.
    - `needs_restart`: the running program does not notice that a dump was loaded.
    - `own_mount_targets`: a pattern for mount targets. A volume mounted at such a path has only the database's files.
      That does not extend to other volumes, which are mounted below that path.
    - `title`: the name in messages.
    - `script`: the file in `scripts/` that dumps and loads the database.
    - `needs_clean_after`: the script's actions that leave something behind if they are killed. Its action `clean`
      removes that.
    - `needs_guard`: a dump may take a lock that would outlive it. The script's action `guard` then releases it.
    - `options`: maps options of the task's command to environment variables, in which the script gets their values.
    - `begins`, `ends`: patterns for the beginning and the end of a whole dump.
    - `size`: reads from the beginning of a dump how long the dump must be.
    - `harmless`: a pattern for the error lines that even a successful load may print.
    - `failures`: the message, with its remedy, for exit codes of the script. `{}` stands for the path.
    - `reader`: prepares a dump for the script's action `load`.
    - `fatal`: a pattern for the error lines after which the script loads nothing more, whatever its exit code.
    """

    paths: tuple[str, ...]
    path_variables: tuple[str, ...] = ()
    needs_restart: bool = False
    own_mount_targets: str = ""
    title: str = ""
    script: str = ""
    needs_clean_after: tuple[str, ...] = ()
    needs_guard: bool = False
    options: Mapping[str, str] = {}
    begins: bytes = b""
    ends: bytes = b""
    size: Callable[[bytes], int] | None = None
    harmless: str = ""
    failures: Mapping[int, str] = {}
    reader: type[DumpReader] = DumpReader
    fatal: str = ""

    @property
    def takes_path(self) -> bool:
        """Whether the setting for this kind is written `KIND:PATH`."""
        return "{}" in self.paths

    def is_beginning(self, head: bytes) -> bool:
        """Whether `head`, the first `DUMP_EDGE_BYTES` of some data, is the beginning of a dump of this kind."""
        return re.match(self.begins, head, re.DOTALL) is not None

    def is_whole(self, head: bytes, tail: bytes, size_bytes: int) -> bool:
        """Whether this is a whole dump, by its first and last `DUMP_EDGE_BYTES` and its length."""
        has_ends = self.is_beginning(head) and re.search(self.ends + rb"\Z", tail, re.DOTALL) is not None
        return has_ends and (self.size is None or self.size(head) == size_bytes)

    def is_harmless(self, line: str) -> bool:
        """Whether a good load may print this line."""
        return bool(self.harmless and re.fullmatch(self.harmless, line))

    def variables(self, args: Sequence[str]) -> list[str]:
        """Return `NAME=VALUE` for each of the `options` that a task's command has.

        Arguments are split as by a shell, so that options inside `sh -c '...'` are found too.
        """
        words = list[str]()
        for each in args:
            if words and words[-1] in self.options:
                words.append(each)  # an option's value is not split: a password may have spaces or quotes
            else:
                with suppress(ValueError):
                    words += shlex.split(each)
        pairs = (*pairwise(words), *(each.partition("=")[::2] for each in words if "=" in each))
        found = {self.options[name]: value for name, value in pairs if name in self.options}
        return [f"{name}={value}" for name, value in found.items()]


def _sqlite_size(head: bytes) -> int:
    """Multiply the page size by the number of pages (https://www.sqlite.org/fileformat.html, 1.3)."""
    page_bytes = int.from_bytes(head[16:18])
    return (65_536 if page_bytes == 1 else page_bytes) * int.from_bytes(head[28:32])


_OR_BY_COMMAND = "or dump it with --backup-command"
DATABASES: Mapping[str, DatabaseKind] = {
    "postgres": DatabaseKind(
        ("/var/lib/postgresql/data",),
        ("PGDATA", "POSTGRES_INITDB_WALDIR"),
        own_mount_targets=r"/var/lib/postgresql(/\d+(/docker)?)?",
        title="PostgreSQL",
        script="postgres.sh",
        reader=PostgresReader,
        begins=rb"--\n-- PostgreSQL database cluster dump\n",
        ends=rb"\n-- PostgreSQL database dump complete\n--\s+(\\unrestrict \w+\s+)?-- End of the databases\n",
        harmless=r'(psql:\S+ )?ERROR:  ((role|tablespace) ".*" already exists|current transaction is aborted,.*)',
        failures={
            ScriptExit.NO_PROGRAM: "the image lacks psql, pg_isready, pg_dump or pg_dumpall; add them to it, "
            + _OR_BY_COMMAND,
            ScriptExit.NO_LOGIN: "PostgreSQL refuses the login; set POSTGRES_USER and POSTGRES_PASSWORD, or their "
            "_FILE forms, to those of a superuser",
        },
    ),
    "mariadb": DatabaseKind(
        ("/var/lib/mysql",),
        title="MariaDB",
        script="mariadb.sh",
        reader=MariadbReader,
        fatal=r"ERROR 20(06|13) ",  # the connection is lost
        begins=rb"(/\*[^\n]*\n)?-- (MariaDB|MySQL) dump ",
        ends=rb"\n-- Dump completed\n(FLUSH PRIVILEGES;\n)?-- End of the databases\n",
        failures={
            ScriptExit.NO_PROGRAM: "the image lacks mariadb or mariadb-dump; add them to it, or, for MySQL, use "
            "--backup-command",
            ScriptExit.NO_LOGIN: "MariaDB refuses the login; set MARIADB_ROOT_PASSWORD or its _FILE form to the "
            "password that root has now, or with a random one, MARIADB_USER and MARIADB_PASSWORD",
            ScriptExit.NOT_LOADABLE: "MARIADB_USER could not load this dump, as another user has defined views, "
            "triggers, routines or events; set MARIADB_ROOT_PASSWORD in place of a random password",
        },
    ),
    "mongodb": DatabaseKind(
        ("/data/db",),
        title="MongoDB",
        script="mongodb.sh",
        needs_clean_after=("load",),
        needs_guard=True,
        options={"--port": "COVEY_PORT"},
        reader=MongodbReader,
        begins=rb"MongoDB dump, members: \d+( [\w.:\[\]-]+)?\n\x6d\xe2\x99\x81",
        ends=rb"\x08EOF\x00\x01\x12CRC\x00.{8}\x00\xff{4}",  # of any collection; mongorestore checks that none is missing
        failures={
            ScriptExit.NO_PROGRAM: "the image lacks mongosh, mongodump or mongorestore; add them to it, "
            + _OR_BY_COMMAND,
            ScriptExit.NO_LOGIN: "MongoDB refuses the login; set MONGO_INITDB_ROOT_USERNAME and "
            "MONGO_INITDB_ROOT_PASSWORD, or their _FILE forms, to the present ones of a user with the role root",
            ScriptExit.NOT_LOADABLE: "MongoDB must be a standalone server or a primary to load a dump, and a sharded "
            "cluster needs --backup-command. If other members of its replica set have the data, accept this one as it "
            "is, and it copies theirs; if none has, restore while the service has no --replSet, and then set up the "
            "replica set again",
        },
    ),
    "redis": DatabaseKind(
        # Other files, such as the ACL file, are saved as files: the server needs them to start.
        ("/data/dump.rdb", "/data/appendonlydir", "/data/appendonly.aof", "/data/.covey-load"),
        title="Redis",
        script="redis.sh",
        needs_clean_after=("load",),
        options={"--requirepass": "COVEY_REQUIREPASS", "--port": "COVEY_PORT", "--user": "COVEY_USER"},
        begins=rb"REDIS\d{4}|VALKEY\d{3}",
        # The end-of-file byte, the checksum, and the delimiter that follows a diskless transfer.
        ends=rb"\xff.{8}([0-9a-f]{40})?",
        failures={
            ScriptExit.NO_PROGRAM: f"the image lacks redis-cli or redis-server; add them to it, {_OR_BY_COMMAND}",
            ScriptExit.NO_LOGIN: "Redis refuses the login; set REDIS_PASSWORD or REDIS_PASSWORD_FILE to its password, "
            "and REDIS_USERNAME if the default user is off. A restored ACL file has the passwords from the time of the "
            "backup; use one of those, or restore while the service has no aclfile setting",
            ScriptExit.NOT_LOADABLE: "Redis can load a dump only as a primary that allows CONFIG and "
            "REPLICAOF; change its configuration, and restore again",
        },
    ),
    "sqlite": DatabaseKind(
        ("{}", "{}-wal", "{}-shm", "{}-journal", "{}-covey-tmp"),  # the last is the script's own directory
        needs_restart=True,
        title="SQLite",
        script="sqlite.sh",
        needs_clean_after=("dump", "load"),
        begins=rb"SQLite format 3\x00",
        size=_sqlite_size,
        failures={
            ScriptExit.NO_PROGRAM: "the image lacks the program sqlite3; add it (`apt-get install sqlite3`, `apk add "
            "sqlite`), or leave out --backup-database and save the volume while the service is stopped",
            ScriptExit.NO_FILE: "the task has no database at {}; look for it with `covey "
            "exec`, and fix the path in --backup-database",
            ScriptExit.IS_LINK: "{} is a symbolic link; specify its target in --backup-database",
            ScriptExit.DAMAGED: "the database {} is damaged; see `PRAGMA integrity_check`, or restore an earlier backup",
        },
    ),
}
_OTHER_NAMES = {"postgresql": "postgres", "pg": "postgres", "mongo": "mongodb", "sqlite3": "sqlite"}


def database_setting(text: str) -> str:
    """Check the value of `--backup-database`, and return it as it is stored; empty for `none`."""
    kind, colon, path = text.strip().partition(":")
    kind = _OTHER_NAMES.get(kind.lower(), kind.lower())
    if kind in ("", "none") and not colon:
        return ""
    if kind not in DATABASES:
        raise InvalidArgument(
            f"{text!r} is not a supported database; use postgres, mariadb, mongodb, redis or "
            "sqlite:PATH, or dump another one with --backup-command"
        )
    if not DATABASES[kind].takes_path:
        if colon:
            raise InvalidArgument(f"{text!r}: {kind} takes no path; write only {kind}")
        return kind
    if not path.startswith("/") or path.endswith("/") or not path.isprintable():
        raise InvalidArgument(
            f"{text!r} does not name the database's file; use its absolute path in the "
            f"container, as in {kind}:/data/app.db"
        )
    return f"{kind}:{posixpath.normpath('/' + path.lstrip('/'))}"


def database_of(setting: str) -> tuple[DatabaseKind, str]:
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

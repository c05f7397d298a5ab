"""The files that identify the data directory of a database server. Pure.

Only one server at a time may use such a directory. SQLite is not listed, because it allows several processes.
"""

import re
from collections.abc import Collection

DATABASE_FILES = {
    "PostgreSQL": r"PG_VERSION",
    "MariaDB": r"aria_log_control",  # before MySQL, whose files it has too
    "MySQL": r"ibdata1|mysql\.ibd",
    "MongoDB": r"WiredTiger\.turtle|_mdb_catalog\.wt",
    "etcd": r"member/(snap|wal)",
    "RabbitMQ": r"nodes_running_at_shutdown|rabbit_serial|msg_stores",
    "Redis": r"appendonly\.aof|[^/]+\.aof\.manifest",
}
"""For each server, a pattern for the last components of a path."""

SQLITE_HEADER = b"SQLite format 3\0"
SQLITE_LOGS = ("-wal", "-journal")
"""The suffixes of the files without which an SQLite file lacks transactions, or is damaged."""

_INNODB = ("ibtmp1", r"ib_logfile0|#innodb_redo/.+")
_PARTS = {  # what a directory has while its server runs, and its log
    "PostgreSQL": (r"postmaster\.pid", r"pg_(wal|xlog)/.+"),
    "MariaDB": _INNODB,
    "MySQL": _INNODB,
    "MongoDB": ("journal", r"journal/.+"),
    "etcd": ("snap/db", r"wal/.+"),
}
_TABLESPACE = r"pg_tblspc/\d+|[^/]+/[^/]+\.isl"


def database_with(paths: Collection[str]) -> str:
    """Return the name of the server that one of these paths belongs to; empty if there is none."""
    for name, pattern in DATABASE_FILES.items():
        if any(map(re.compile(rf"(^|/)({pattern})\Z").search, paths)):
            return name
    return ""


def is_split(title: str, paths: Collection[str]) -> bool:
    """Tell whether a server that runs has its log or a tablespace outside its directory.

    `paths` are relative to that directory, two levels deep.
    """

    def has(pattern: str) -> bool:
        return any(map(re.compile(pattern).fullmatch, paths))

    if title not in _PARTS:
        return False
    running, log = _PARTS[title]
    return has(running) and (not has(log) or has(_TABLESPACE))

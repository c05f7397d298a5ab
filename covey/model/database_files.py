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


def database_with(paths: Collection[str]) -> str:
    """Return the name of the server that one of these paths belongs to; empty if there is none."""
    for name, pattern in DATABASE_FILES.items():
        if any(map(re.compile(rf"(^|/)({pattern})\Z").search, paths)):
            return name
    return ""

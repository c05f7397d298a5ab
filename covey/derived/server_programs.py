"""The database servers that Covey knows: their images, programs and data directories, and the commands that run them."""

import posixpath
import re
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import NamedTuple


class ServerProgram(NamedTuple):
    """A database server. Its `title` is that of `covey.model.database_files`.

    `images` and `programs` are patterns for the last component of their names. The server keeps its files in
    `directory`, unless one of the `options` of its command, or its `variable`, names another one.
    """

    title: str
    images: str
    programs: str
    directory: str = ""
    options: tuple[str, ...] = ()
    variable: str = ""


SERVER_PROGRAMS = {
    each.title: each
    for each in (
        ServerProgram(
            "PostgreSQL",
            "postgres(ql)?|postgis|pgvector|timescaledb",
            "postgres|postmaster",
            "/var/lib/postgresql/data",
            ("-D", "--pgdata"),
            "PGDATA",
        ),
        ServerProgram("MariaDB", "mariadb", "mariadbd(-safe)?", "/var/lib/mysql", ("--datadir",)),
        ServerProgram("MySQL", "mysql", "mysqld(_safe)?", "/var/lib/mysql", ("--datadir",)),
        ServerProgram("MongoDB", "mongo(db)?", "mongod", "/data/db", ("--dbpath",)),
        ServerProgram("etcd", "etcd", "etcd", "", ("--data-dir",), "ETCD_DATA_DIR"),
        ServerProgram(
            "RabbitMQ", "rabbitmq", "rabbitmq-server", "/var/lib/rabbitmq", (), "RABBITMQ_MNESIA_DIR"
        ),
        ServerProgram("Redis", "redis|valkey", "(redis|valkey)-server", "/data", ("--dir",)),
    )
}


def database_of_image(image: str) -> str:
    """Name the database whose official image is called like this one; empty if there is none."""
    name = re.split("[:@]", image.partition("@")[0].rpartition("/")[2])[0]
    return next((each.title for each in SERVER_PROGRAMS.values() if re.fullmatch(each.images, name)), "")


def database_of_program(name: str) -> str:
    """Name the database whose server program has this name; empty if there is none."""
    return next((each.title for each in SERVER_PROGRAMS.values() if re.fullmatch(each.programs, name)), "")


def data_directory(title: str, args: Sequence[str], env: Iterable[str]) -> str:
    """Return the absolute path at which a server with these arguments and variables keeps its files; empty if unknown."""
    if (server := SERVER_PROGRAMS.get(title)) is None:
        return ""
    words = [word for each in args for word in re.split("=", each, maxsplit=1)]
    named = [value for name, _, value in (each.partition("=") for each in env) if name == server.variable]
    named += [value for option, value in pairwise(words) if option in server.options]
    path = named[-1] if named else server.directory
    return posixpath.normpath(path) if path.startswith("/") and "$" not in path else ""

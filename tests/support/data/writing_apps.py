"""PostgreSQL, MariaDB, SQLite and uploads, each with a writer in its container, and a ledger of what they acknowledged.

A writer prints `ack ID` after each durable write. The container's log has that line with its time, and is on another
disk than the volumes.
"""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from devcluster.images import oci_layout
from tests.support.clusters.dev_cluster import TIMEOUT_S, DevCluster
from tests.support.data import database_image, mariadb_image, postgres_image, sqlite_image
from tests.support.waiting import wait_until

_TABLE = "CREATE TABLE notes (id varchar(80) PRIMARY KEY, body text);"
_START = """#!/bin/sh
ids() {{
    read -r run </proc/sys/kernel/random/uuid; n=0
    while usleep 500000; do n=$((n + 1)); echo "{name}-$run-$n" || return; done
}}
inserts() {{
    while read -r id; do echo "INSERT INTO notes VALUES ('$id', '$id $id'); SELECT 'ack $id';" || return; done
}}
while sleep 1; do ids | {writer}; done 2>/dev/null &
exec {server}
"""
# BusyBox's md5sum exits with 0 even if it cannot write.
_UPLOADER = """while read -r id; do
    head -c 5000 /dev/urandom >/files/$id && sync /files/$id && sum=$(md5sum /files/$id) &&
    echo "$sum" >>/index/all && sync /index/all && echo "ack $id"; done"""
# By TCP, on which the temporary server of the first start does not listen.
PSQL = "psql -h 127.0.0.1 -U postgres -qAt -v ON_ERROR_STOP=1"
_MARIADB = "mariadb -h 127.0.0.1 -u root -psecret -BNn shop"
_SQLITE = "/usr/bin/setpriv --reuid 999 sqlite3 -bail -cmd '.timeout 60000' /data/app.db"


class WritingApp(NamedTuple):
    """`volumes` maps names to paths. `rows` is a script that fails if the data is damaged, and else prints all ids."""

    base: Callable[[], oci_layout.Image]
    volumes: Mapping[str, str]
    server: str
    writer: str
    rows: str


def postgres_with_tools() -> oci_layout.Image:
    """PostgreSQL with `pg_amcheck` and `pgbench`."""
    home, image = (
        max(Path("/usr/lib/postgresql").glob("*/bin/initdb")).parents[1],
        postgres_image.like_official(),
    )
    scripts = Path("/usr/share/postgresql", home.name).glob("extension/amcheck*")
    tools = (
        *database_image.programs(
            *(f"{home}/{each}" for each in ("bin/pg_amcheck", "bin/pgbench", "lib/amcheck.so"))
        ),
        *(oci_layout.copied(str(each)[1:], each) for each in scripts),
    )
    return oci_layout.Image((*image.layers, tools), image.config)


APPS = {
    "postgres": WritingApp(
        postgres_with_tools,
        {"postgres": "/var/lib/postgresql/data"},
        "entry-point sh -c 'exec postgres'",  # without the entry point's -F, which turns fsync off
        f"inserts | {PSQL}",
        f"pg_amcheck -U postgres --install-missing --heapallindexed postgres && {PSQL} -c 'SELECT id FROM notes'",
    ),
    "mariadb": WritingApp(
        mariadb_image.like_official,
        {"mariadb": mariadb_image.DATA},
        "entry-point mariadbd --innodb-flush-log-at-trx-commit=1 --innodb-log-file-size=8M",
        f"inserts | {_MARIADB}",
        f"[ \"$({_MARIADB} -e 'CHECK TABLE notes EXTENDED' | cut -f 4)\" = OK ] && {_MARIADB} -e 'SELECT id FROM notes'",
    ),
    "sqlite": WritingApp(
        sqlite_image.like_official,
        {"sqlite": sqlite_image.DATA},
        f"env FIRST_START='PRAGMA journal_mode = WAL; {_TABLE}' entry-point /data/app.db",
        f"inserts | {{ test -s /data/app.db && {_SQLITE}; }}",
        f"[ \"$({_SQLITE} 'PRAGMA integrity_check')\" = ok ] && {_SQLITE} 'SELECT id FROM notes'",
    ),
    "uploads": WritingApp(
        lambda: oci_layout.Image((oci_layout.busybox_layer(),), database_image.config("/")),
        {"uploads": "/files", "index": "/index"},
        "sh -c 'trap exit TERM; sleep 86400 & wait'",
        _UPLOADER,
        "md5sum -cs /index/all && cut -d / -f 3 /index/all",
    ),
}


def push_app(dev: DevCluster, name: str) -> str:
    """Put an application's image into the registry; returns its reference."""
    app, base = APPS[name], APPS[name].base()
    start = oci_layout.text(
        "bin/start", _START.format(name=name, writer=app.writer, server=app.server), 0o755
    )
    env = [*base.config["Env"], f"FIRST_START={_TABLE}", "POSTGRES_INITDB_ARGS=--data-checksums"]
    env += ["POSTGRES_PASSWORD=secret", "MARIADB_ROOT_PASSWORD=secret", "MARIADB_DATABASE=shop"]
    config = {**base.config, "Entrypoint": ["/bin/start"], "Cmd": [], "Env": env}
    return database_image.push(dev.paths, f"test/{name}", oci_layout.Image((*base.layers, (start,)), config))


def create_app(dev: DevCluster, name: str, node: str, *options: str) -> None:
    """Create the service `name`, with its volumes on a node."""
    for volume in APPS[name].volumes:
        dev.covey("volume", "create", "--node", node, volume)
    mounts = (f"--mount=source={volume},target={path}" for volume, path in APPS[name].volumes.items())
    dev.create(name, *mounts, *options, push_app(dev, name))


class Ledger:
    """The writes that an application has acknowledged, and that it must therefore have."""

    def __init__(self, dev: DevCluster, name: str, service: str = "") -> None:
        self._dev, self._name, self._service = dev, name, service or name
        self._acknowledged = dict[str, tuple[str, float]]()
        self._given_up = set[str]()

    def read(self) -> Mapping[str, tuple[str, float]]:
        """Return the node and the time of each write so far, by its id."""
        line = re.compile(rf"^(\S+) stdout F ack ({self._name}-\S+)\n", re.MULTILINE)
        for node in self._dev.config.nodes:
            for log in self._dev.paths.state(node).glob("containers/*/log"):
                with suppress(FileNotFoundError):  # its task has just left the history
                    for moment, id in line.findall(log.read_text(errors="replace")):
                        if id not in self._acknowledged:
                            self._acknowledged[id] = node, datetime.fromisoformat(moment).timestamp()
        return self._acknowledged

    def give_up(self, node: str, after_s: float) -> None:
        """Allow the loss of what a node has acknowledged after a moment."""
        self._given_up |= {id for id, (at, when_s) in self.read().items() if at == node and when_s >= after_s}

    def check(self, node: str) -> int:
        """Wait for a new write on a node, then check the data and that no write is missing. Returns their number."""
        before = set(self.read())
        wait_until(
            f"{self._service} to write on {node}",
            lambda: any(at == node and id not in before for id, (at, _) in self.read().items()),
            TIMEOUT_S,
            self._log_tails,
        )
        self._dev.until("its task", lambda: self._dev.spread(self._service) == {node: 1})
        promised = self.read().keys() - self._given_up
        found = self._dev.covey("exec", self._service, "sh", "-c", APPS[self._name].rows)
        missing = {id: self._acknowledged[id] for id in promised - set(found.split())}
        assert not missing, f"{self._service} has lost {missing}"
        return len(promised)

    def _log_tails(self) -> str:
        """Return the last errors of all containers, and the ends of the nodes' logs."""
        lines = list[str]()
        for node in self._dev.config.nodes:
            for log in self._dev.paths.state(node).glob("containers/*/log"):
                with suppress(FileNotFoundError):  # its task has just left the history
                    errors = [e for e in log.read_text(errors="replace").splitlines() if " stderr " in e]
                    lines += [f"--- container {log.parent.name} on {node}", *errors[-25:]]
        return "\n".join([*lines, self._dev.log_tails()])

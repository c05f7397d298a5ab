"""Databases with a writer in their container, each of whose transactions adds an order and its payment.

The writer prints `ack` after each, and runs only with the variable `WRITES`. Between the two tables lies a third, so that
reading the files one after the other would tear them.
"""

from collections.abc import Callable
from typing import NamedTuple

from devcluster.images import oci_layout
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data import database_image, mariadb_image, sqlite_image
from tests.support.data.writing_apps import PSQL, postgres_with_tools

_START = """#!/bin/sh
numbers() {{ n=$(($(date +%s) % 10000 * 10000)); while usleep 40000; do n=$((n + 1)); echo $n || return; done; }}
transactions() {{
    numbers | while read -r n; do
        echo "BEGIN; INSERT INTO orders VALUES ($n); UPDATE other SET body = '$n' WHERE id = $((n * 7919 % 20000));"
        echo "INSERT INTO payments VALUES ($n); COMMIT; SELECT 'ack';" || return
    done
}}
[ -z "$WRITES" ] || while sleep 1; do {writer}; done 2>/dev/null &
exec {server}
"""
_TABLES = """CREATE TABLE orders (id int PRIMARY KEY); CREATE TABLE other (id int PRIMARY KEY, body text);
CREATE TABLE payments (id int PRIMARY KEY);"""
_COUNTS = "SELECT count(*) FROM orders; SELECT count(*) FROM payments"
_MARIADB = "mariadb -h 127.0.0.1 -u root -psecret -BNn shop"
_SQLITE = "/usr/bin/setpriv --reuid 999 sqlite3 -bail -cmd '.timeout 60000' /data/app.db"
_SQLITE_TABLES = (
    f"""{_TABLES} INSERT INTO other SELECT value, hex(randomblob(400)) FROM generate_series(0, 19999);"""
)
# Its keys are in Base64, of which any eight digits are an example.
_ETCD = "wget -qO- http://127.0.0.1:2379/v3/kv/{} --post-data '{}'"
_PUT = '{{"requestPut": {{"key": "{}\'$(printf %08d $n)\'", "value": "AAAA"}}}}'
_BOTH = _ETCD.format("txn", f'{{"success": [{_PUT.format("AAAA")}, {_PUT.format("BBBB")}]}}')
_COUNT = _ETCD.format("range", '{"key": "@@@@", "range_end": "@@@@////////////", "count_only": true}')


class PairedWrites(NamedTuple):
    """`counts` is a script that fails if the data is damaged, and else prints the numbers of orders and payments."""

    base: Callable[[], oci_layout.Image]
    data: str
    server: str
    writer: str
    counts: str
    first_start: str = ""


def _etcd() -> oci_layout.Image:
    layers = (oci_layout.busybox_layer(), database_image.programs("/usr/bin/etcd"))
    return oci_layout.Image(layers, database_image.config("/"))


def _sqlite(journal_mode: str) -> PairedWrites:
    return PairedWrites(
        sqlite_image.like_official,
        sqlite_image.DATA,
        "entry-point /data/app.db",
        f"transactions | {{ test -s /data/app.db && {_SQLITE}; }}",
        f"[ \"$({_SQLITE} 'PRAGMA integrity_check')\" = ok ] && {_SQLITE} '{_COUNTS}'",
        f"PRAGMA journal_mode = {journal_mode}; {_SQLITE_TABLES}",
    )


PAIRED = {
    "postgres": PairedWrites(
        postgres_with_tools,
        "/var/lib/postgresql/data",
        "entry-point sh -c 'exec postgres -c max_wal_size=4MB -c min_wal_size=2MB'",
        f"transactions | {PSQL}",
        f"pg_amcheck -U postgres --install-missing --heapallindexed postgres && echo '{_COUNTS}' | {PSQL}",
        f"{_TABLES} INSERT INTO other SELECT n, repeat(md5(n::text), 25) FROM generate_series(0, 19999) n;",
    ),
    "mariadb": PairedWrites(
        mariadb_image.like_official,
        mariadb_image.DATA,
        "entry-point mariadbd --innodb-flush-log-at-trx-commit=1 --innodb-log-file-size=8M --innodb-use-native-aio=1",
        f"transactions | {_MARIADB}",
        f"[ \"$({_MARIADB} -e 'CHECK TABLE orders, other, payments' | cut -f 4 | uniq)\" = OK ] && "
        f"{_MARIADB} -e '{_COUNTS}'",
        f"{_TABLES} INSERT INTO other SELECT seq, repeat(md5(seq), 25) FROM seq_0_to_19999;",
    ),
    "etcd": PairedWrites(
        _etcd,
        "/data",
        "etcd --data-dir /data --snapshot-count 100",
        f"numbers | while read -r n; do {_BOTH} | grep -q succeeded && echo ack; done",
        " && ".join(f"{_COUNT.replace('@@@@', e * 4)} | grep -o 'count.*' | tr -dc '0-9\\n'" for e in "AB"),
    ),
    "sqlite-wal": _sqlite("WAL"),
    "sqlite": _sqlite("DELETE"),
}


def push_paired(dev: DevCluster, name: str) -> str:
    """Put the image into the registry, under a name that tells nothing. Returns its reference."""
    app, base = PAIRED[name], PAIRED[name].base()
    start = oci_layout.text("bin/start", _START.format(writer=app.writer, server=app.server), 0o755)
    env = [*base.config["Env"], f"FIRST_START={app.first_start}", "POSTGRES_INITDB_ARGS=--data-checksums"]
    env += ["POSTGRES_PASSWORD=secret", "MARIADB_ROOT_PASSWORD=secret", "MARIADB_DATABASE=shop"]
    config = {**base.config, "Entrypoint": ["/bin/start"], "Cmd": [], "Env": env}
    image = oci_layout.Image((*base.layers, (start,)), config)
    return database_image.push(dev.paths, f"test/shop{list(PAIRED).index(name)}", image)

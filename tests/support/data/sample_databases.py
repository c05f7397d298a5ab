"""The four databases that Covey knows, with rows and a writer, for tests with and without a cluster.

Each has `orders`, which gets a row at the first start, and `ticks`, to which the writer adds 1, 2, 3 and so on. So a
dump of one moment has ticks without a gap.
"""

import shlex
from collections.abc import Callable, Mapping
from typing import NamedTuple

from devcluster.images.oci_layout import Image
from tests.support.data import mariadb_image, postgres_image, redis_image, sqlite_image

PASSWORD = 'it\'s a \\ "pass" $(word)'


class SampleDatabase(NamedTuple):
    """`client` and `health` are shell commands. `fill`, `rows`, `ticks` and `tick` are for the client's input.

    `tick` has `&` for the number. `ticks` prints how many there are, and the highest.
    """

    setting: str
    image: Callable[[], Image]
    data: str
    env: Mapping[str, str]
    client: str
    health: str
    fill: str
    rows: str
    tick: str
    ticks: str = "SELECT count(*) FROM ticks; SELECT coalesce(max(n), 0) FROM ticks;"
    args: tuple[str, ...] = ()

    def asking(self, statements: str) -> str:
        """A shell command that runs statements."""
        return f"printf '%s\\n' {shlex.quote(statements)} | {self.client}"

    @property
    def writer(self) -> str:
        """A shell command that commits ticks until it is ended."""
        numbers = 'n=0; while :; do n=$((n + 1)); echo "' + self.tick.replace("&", "$n") + '"; '
        return f"{numbers} [ $((n % 20)) != 0 ] || usleep 20000; done | {self.client} >/dev/null"


_TABLES = """CREATE TABLE orders (id int PRIMARY KEY, note text); INSERT INTO orders VALUES (1, 'first');
    CREATE TABLE ticks (n int); CREATE TABLE only_at_first (n int); INSERT INTO only_at_first VALUES (1);"""
_CHANGES = "DROP TABLE only_at_first; UPDATE orders SET note = 'changed';"

POSTGRES = SampleDatabase(
    "postgres",
    postgres_image.like_official,
    "/var/lib/postgresql/data",
    {
        "POSTGRES_USER": "The Owner",
        "POSTGRES_PASSWORD": PASSWORD,
        "POSTGRES_DB": "shop",
        "PGPORT": "5544",
        "FIRST_START": f"{_TABLES} CREATE ROLE reader;",
    },
    'PGPASSWORD=$POSTGRES_PASSWORD PGHOST= psql -qAt -v ON_ERROR_STOP=1 -U "$POSTGRES_USER" shop',
    "pg_isready -h 127.0.0.1",
    rf"""{_CHANGES} INSERT INTO orders SELECT n, md5(n::text) FROM generate_series(2, 5000) n;
    INSERT INTO orders VALUES (0, E'DROP DATABASE postgres;\n\\.\nä');
    CREATE SEQUENCE numbers START 77; CREATE ROLE clerk LOGIN PASSWORD 'x' IN ROLE reader;
    GRANT SELECT ON orders TO reader;
    CREATE DATABASE "it's=odd" OWNER clerk; ALTER DATABASE postgres SET work_mem = '5MB';
    \connect postgres
    CREATE TABLE kept AS SELECT 42 AS n;""",
    r"""SELECT * FROM orders ORDER BY id; SELECT last_value FROM numbers;
    SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1;
    SELECT rolpassword, has_table_privilege('clerk', 'orders', 'SELECT') FROM pg_authid WHERE rolname = 'clerk';
    SELECT datname, datistemplate FROM pg_database ORDER BY 1;
    \connect postgres
    SELECT * FROM kept; SHOW work_mem;""",
    "INSERT INTO ticks VALUES (&);",
)
MARIADB = SampleDatabase(
    "mariadb",
    mariadb_image.like_official,
    mariadb_image.DATA,
    {
        "MARIADB_ROOT_PASSWORD": PASSWORD,
        "MARIADB_DATABASE": "shop",
        "MARIADB_USER": "app",
        "MARIADB_PASSWORD": "of the app",
        "FIRST_START": _TABLES,
    },
    "MYSQL_PWD=${MARIADB_ROOT_PASSWORD:-$(cat /etc/root)} mariadb -u root -BN --default-character-set=utf8mb4 shop",
    mariadb_image.HEALTH,
    f"""{_CHANGES} INSERT INTO orders SELECT seq, md5(seq) FROM seq_2_to_5000;
    CREATE TABLE files (data longblob, name text CHARSET utf8mb4);
    INSERT INTO files VALUES (repeat(x'00ff275c0d0a', 300000), '🐦');
    CREATE TRIGGER noting BEFORE INSERT ON orders FOR EACH ROW SET NEW.note = 'by the trigger';
    CREATE FUNCTION answer() RETURNS int DETERMINISTIC RETURN 42; CREATE VIEW few AS SELECT answer();
    CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO DELETE FROM orders;
    CREATE ROLE reader; GRANT SELECT ON shop.orders TO reader; GRANT reader TO clerk IDENTIFIED BY 'x';
    REVOKE ALL ON shop.* FROM app; GRANT SELECT (id) ON shop.orders TO app;""",
    """SELECT * FROM orders ORDER BY id; SELECT md5(data), name FROM files; SELECT * FROM few; SHOW TABLES;
    SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = 'shop'; SELECT name FROM mysql.event;
    SHOW GRANTS FOR clerk; SHOW GRANTS FOR reader; SHOW GRANTS FOR app; SELECT @@GLOBAL.max_allowed_packet;""",
    "INSERT INTO ticks VALUES (&);",
)
REDIS = SampleDatabase(
    "redis",
    redis_image.like_official,
    redis_image.DATA,
    {"OF_THE_TEST": PASSWORD, "FIRST_START": "set only_at_first 1\nhset orders 1 first"},
    "REDISCLI_AUTH=$OF_THE_TEST redis-cli",
    "REDISCLI_AUTH=$OF_THE_TEST redis-cli ping | grep -q PONG",
    """del only_at_first
    eval "for n = 1, 5000 do redis.call('hset', 'orders', n, redis.sha1hex(n)) end" 0
    select 3
    set session "\\x00\\xff" exat 99999999999""",
    """eval "local all = redis.call('hgetall', 'orders'); table.sort(all); return all" 0
    exists only_at_first
    config get masterauth
    eval "return redis.call('info', 'replication'):match('role:%a+')" 0
    select 3
    eval "return redis.sha1hex(redis.call('get', 'session'))" 0
    expiretime session""",
    "rpush ticks &",
    "llen ticks\nlindex ticks -1",
    ("redis-server", "--requirepass", PASSWORD, "--appendonly", "yes", "--repl-diskless-sync-delay", "0"),
)
SQLITE = SampleDatabase(
    "sqlite:/data/app.db",
    sqlite_image.like_official,
    sqlite_image.DATA,
    {"FILE": "/data/app.db", "FIRST_START": f"PRAGMA journal_mode = WAL; {_TABLES}"},
    "/usr/bin/setpriv --reuid 999 sqlite3 -bail -cmd '.timeout 60000' \"$FILE\"",
    "test -s \"$FILE\" && sqlite3 -cmd '.timeout 60000' \"$FILE\" 'SELECT count(*) FROM ticks'",
    f"""{_CHANGES} INSERT INTO orders SELECT value, hex(randomblob(500)) FROM generate_series(2, 5000);
    DELETE FROM orders WHERE id % 7 = 0; PRAGMA user_version = 12; PRAGMA application_id = 34;
    CREATE VIRTUAL TABLE texts USING fts5(body); INSERT INTO texts VALUES ('a covey of quails');""",
    """SELECT rowid, id, hex(sha3(note)) FROM orders; PRAGMA user_version; PRAGMA application_id; PRAGMA journal_mode;
    SELECT * FROM texts('quails'); SELECT name FROM sqlite_master ORDER BY 1; PRAGMA integrity_check;""",
    "INSERT INTO ticks VALUES (&);",
)
SAMPLES = {"postgres": POSTGRES, "mariadb": MARIADB, "redis": REDIS, "sqlite": SQLITE}

"""Which commands start a database server, and which only have its name in them."""

import shlex

import pytest

from agent.tasks.server_commands import servers_of
from covey.derived.server_programs import data_directory

SCRIPTS = {
    "entry": """#!/bin/sh
        case "$1" in -*|*.conf) set -- postgres "$@";; esac
        if [ "$1" = postgres ] && [ ! -s "$PGDATA/PG_VERSION" ]; then
            initdb; pg_ctl -D "$PGDATA" \\
                -w start
        fi
        exec gosu postgres "$@"
    """,
    "wrapper": 'cp /keys/* /tmp\nexec entry "$@"\n',
    "start": "#!/bin/sh\n# Don't fork.\nmkdir -p /run/db && exec /usr/sbin/mysqld --user=mysql\n",
    "backup": """#!/bin/sh
        postgres() { pg_dump "$@"; }
        case $1 in
            mongod|postgres) pg_dump -U postgres "$@" ;;
            etcd) etcdctl snapshot save x ;; mysqld) mysqldump ;;
        esac
        cat <<END
        postgres is saved
        END
    """,
    "loop": "loop",
}


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("/usr/lib/postgresql/17/bin/postgres -D /db", "PostgreSQL"),
        ("entry postgres", "PostgreSQL"),
        ("entry -c max_connections=200", "PostgreSQL"),
        ("wrapper postgres", "PostgreSQL"),
        ("tini -- env A=1 su-exec redis redis-server", "Redis"),
        ("bash -ec 'chown mongodb /db; exec mongod --auth'", "MongoDB"),
        ("su postgres -c 'pg_ctl start && sleep 1d'", "PostgreSQL"),
        ("start", "MySQL"),
        ("sh -e start", "MySQL"),
        ("entry pg_dump -U postgres -h postgres postgres", ""),
        ("entry sh", ""),
        ("entry sh -c 'while :; do pg_dumpall -U postgres >/d/postgres; sleep 1d; done'", ""),
        ("wrapper pg_basebackup -D /db", ""),
        ("gosu postgres restic backup /var/lib/postgres", ""),
        ("sudo -u postgres psql", ""),
        ("backup postgres", ""),
        ("entry postgres --version", ""),
        ("pg_ctl status", ""),
        ("sh -c 'echo \"open'", ""),
        ("loop", ""),
    ],
)
def test_only_a_program_counts(command: str, expected: str) -> None:
    found = dict(servers_of(shlex.split(command), lambda name: SCRIPTS.get(name, "")))
    assert " ".join(found) == expected


@pytest.mark.parametrize(
    ("title", "args", "env", "expected"),
    [
        ("PostgreSQL", "", "", "/var/lib/postgresql/data"),
        ("PostgreSQL", "", "PGDATA=/db/17/", "/db/17"),
        ("PostgreSQL", "-D /other", "PGDATA=/db", "/other"),
        ("MySQL", "--datadir=/db", "", "/db"),
        ("etcd", "--data-dir /db/$HOSTNAME", "", ""),
    ],
)
def test_the_data_directory(title: str, args: str, env: str, expected: str) -> None:
    assert data_directory(title, args.split(), env.split()) == expected

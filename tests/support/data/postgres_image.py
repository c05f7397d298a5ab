"""The image `test/postgres`: this machine's PostgreSQL, from Debian's package, used like the public image `postgres`.

Its entry point locks the data directory for as long as any process of the server lives. PostgreSQL's own lock file does
not help here: it has a process id, and the server of each container has the id 1.

`like_official` imitates the public image more closely: its variables, and the temporary server of its first start.
"""

import shutil
from pathlib import Path

from devcluster.images import oci_layout
from devcluster.images.oci_layout import LayerEntry
from devcluster.paths import ClusterPaths
from tests.support.data import database_image

SECOND_SERVER = "second-server"  # a server that finds the data directory locked leaves this file there
_DATA = "/var/lib/postgresql/data"
_USER = 999
_PROGRAMS = ("postgres", "initdb", "psql", "pg_isready", "pg_dump", "pg_dumpall", "pg_ctl")
_NOT_NEEDED = ("man", "contrib", "extension")
_ENTRY_POINT = f"""#!/bin/sh
set -eu
[ "$1" = postgres ] || exec "$@"
exec 9<"$PGDATA"
if ! flock --nonblock 9; then
    echo "$(hostname) found another server in $PGDATA" | tee -a "$PGDATA/{SECOND_SERVER}"
    exit 1
fi
chmod 700 "$PGDATA"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --pwfile="$POSTGRES_PASSWORD_FILE" --auth-local=trust --auth-host=scram-sha-256 --no-sync --wal-segsize=1
    echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
fi
exec "$@"
"""
_OFFICIAL_ENTRY_POINT = f"""{database_image.START}
become {_USER} "$PGDATA" "$@"
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    user=$(setting POSTGRES_USER postgres)
    database=$(setting POSTGRES_DB "$user")
    export PGPASSWORD="$(setting POSTGRES_PASSWORD)"
    printf '%s\\n' "$PGPASSWORD" >/dev/shm/password
    initdb --username="$user" --pwfile=/dev/shm/password --no-sync --wal-segsize=1 ${{POSTGRES_INITDB_ARGS:-}}
    rm /dev/shm/password
    printf '%s\\n' "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
    pg_ctl --wait --options="-c listen_addresses='' -F" start
    sql() {{ PGHOST= psql -v ON_ERROR_STOP=1 -U "$user" "$@"; }}
    [ "$database" = postgres ] || echo 'CREATE DATABASE :"name"' | sql -d postgres -v name="$database"
    sleep "${{FIRST_START_S:-0}}"
    sql -d "$database" -c "${{FIRST_START:-}}"
    pg_ctl --wait --mode=fast stop
    unset PGPASSWORD
fi
exec "$@" -F
"""


def push(place: ClusterPaths) -> str:
    """Put the image into a dev cluster's registry; returns its name."""
    return database_image.push(place, "test/postgres", image())


def image() -> oci_layout.Image:
    """The image, for a layout or an archive."""
    installed = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    assert installed, "deploy/install.sh --dev installs postgresql"
    home = installed[-1].parents[1]
    config: dict[str, object] = {
        "Entrypoint": ["/bin/entry-point"],
        "Cmd": ["postgres"],
        "Env": [f"PATH={home}/bin:/usr/bin:/bin", f"PGDATA={_DATA}"],
        "User": "postgres",
        "WorkingDir": "/",
        "Volumes": {_DATA: {}},
    }
    own = (
        *(oci_layout.directory(each) for each in ("var/lib", "var/run")),
        *(
            oci_layout.directory(each, 0o700, _USER, _USER)
            for each in ("var/lib/postgresql", _DATA.lstrip("/"), "var/run/postgresql")
        ),
        oci_layout.text("etc/passwd", f"root:x:0:0::/root:/bin/sh\npostgres:x:{_USER}:{_USER}::/:/bin/sh\n"),
        oci_layout.text("etc/group", f"root:x:0:\npostgres:x:{_USER}:\n"),
        oci_layout.text("etc/nsswitch.conf", "hosts: files dns\n"),
        oci_layout.text("bin/entry-point", _ENTRY_POINT, 0o755),
    )
    return oci_layout.Image((oci_layout.busybox_layer(), _installed_files(home), own), config)


def like_official() -> oci_layout.Image:
    """The image that begins as root, and runs the SQL in `FIRST_START` on a temporary server."""
    plain = image()
    layers = (*plain.layers, database_image.entry_point(_OFFICIAL_ENTRY_POINT), database_image.dash())
    return oci_layout.Image(layers, {**plain.config, "User": "", "StopSignal": "SIGINT"})


def _installed_files(home: Path) -> tuple[LayerEntry, ...]:
    """The programs with their libraries, and the files that `initdb` reads."""
    share = Path("/usr/share/postgresql") / home.name
    programs = [
        *(home / "bin" / name for name in _PROGRAMS),
        *(home / "lib" / name for name in ("plpgsql.so", "dict_snowball.so", "libpqwalreceiver.so")),
        Path(shutil.which("flock") or "/usr/bin/flock"),
    ]
    files = [
        *programs,
        *(each for each in share.rglob("*") if each.is_file() and each.parts[5] not in _NOT_NEEDED),
        *share.glob("extension/plpgsql*"),
        Path("/usr/share/zoneinfo/UTC"),
    ]
    folders = {parent for each in files for parent in each.parents} - {Path("/")}
    return (
        *(oci_layout.directory(str(each).lstrip("/")) for each in sorted(folders)),
        *oci_layout.libraries(*programs),
        *(oci_layout.copied(str(each).lstrip("/"), each) for each in sorted(files)),
    )

"""The image `test/postgres`: this machine's PostgreSQL, from Debian's package, used like the public image `postgres`.

Its entry point locks the data directory for as long as any process of the server lives. PostgreSQL's own lock file does
not help here: it has a process id, and the server of each container has the id 1.
"""

import shutil
import tempfile
from pathlib import Path

from devcluster import namespaces
from devcluster.images import oci_layout, samples
from devcluster.images.oci_layout import LayerEntry
from devcluster.paths import REGISTRY, ClusterPaths

SECOND_SERVER = "second-server"  # a server that finds the data directory locked leaves this file there
_DATA = "/var/lib/postgresql/data"
_USER = 999
_PROGRAMS = ("postgres", "initdb", "psql", "pg_isready", "pg_dump", "pg_dumpall")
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


def push(place: ClusterPaths) -> str:
    """Put the image into a dev cluster's registry; returns its name."""
    sample = samples.Sample("test/postgres", "1", image())
    with tempfile.TemporaryDirectory() as made:
        oci_layout.write(sample.image, Path(made) / sample.folder, sample.tag, compression=0)
        enter = namespaces.command(place.netns(REGISTRY), [])
        samples.push(sample.reference, Path(made), place.registry, enter)
    return f"{place.registry}/{sample.reference}"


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


def _installed_files(home: Path) -> tuple[LayerEntry, ...]:
    """The programs with their libraries, and the files that `initdb` reads."""
    share = Path("/usr/share/postgresql") / home.name
    programs = [
        *(home / "bin" / name for name in _PROGRAMS),
        *(home / "lib" / name for name in ("plpgsql.so", "dict_snowball.so")),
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

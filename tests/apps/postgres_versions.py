"""Stand-ins for the images `postgres:17` and `postgres:18`: conda-forge's programs, with the official paths.

They are installed once, with micromamba.
"""

import fcntl
import posixpath
import shutil
import subprocess
from pathlib import Path

from msgspec.structs import replace

from devcluster.images import oci_layout
from devcluster.images.oci_layout import Image, LayerEntry
from tests.apps.debian_packages import CACHE
from tests.support.data import database_image, postgres_image

_HOME = "/var/lib/postgresql"
_PROGRAMS = ("postgres", "initdb", "psql", "pg_isready", "pg_dump", "pg_dumpall", "pg_ctl")
# From version 18 on, the official entry point refuses to begin a database beside older files.
_BEFORE_START = f"""#!/bin/sh
for each in {_HOME} {_HOME}/data; do
    if [ "$each" != "$PGDATA" ] && [ -s "$each/PG_VERSION" ]; then echo "old data in $each" >&2; exit 1; fi
done
mkdir -p "$PGDATA"
exec /bin/entry-point "$@"
"""


def _installed(major: int) -> Path:
    folder = CACHE / f"postgresql-{major}"
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "installed").exists():
            assert shutil.which("micromamba"), "install micromamba, with which PostgreSQL is installed"
            shutil.rmtree(folder / "programs", ignore_errors=True)
            create = ["micromamba", "create", "-qy", "-p", str(folder / "programs"), "--override-channels"]
            done = subprocess.run(
                [*create, "-c", "conda-forge", f"postgresql={major}"],
                capture_output=True,
                text=True,
                timeout=1800,
            )
            assert done.returncode == 0, f"cannot install PostgreSQL\n{done.stdout}{done.stderr}"
            (folder / "installed").touch()
    return folder / "programs"


def _files(home: Path) -> tuple[LayerEntry, ...]:
    """They stay at their paths, which micromamba has written into the programs."""
    programs = [home / "bin" / name for name in _PROGRAMS]
    programs += (each for name in ("plpgsql.so", "dict_snowball.so") for each in (home / "lib").rglob(name))
    shared = (each for each in (home / "share").rglob("*") if each.is_file())
    files = [
        *programs,
        *(e for e in shared if not {"doc", "man", "terminfo", "locale"} & set(e.relative_to(home).parts)),
    ]
    folders = {parent for each in files for parent in each.parents} - {Path("/")}
    entries = (
        *(oci_layout.directory(str(each)[1:]) for each in sorted(folders)),
        *oci_layout.libraries(*programs),
        *(oci_layout.copied(str(each)[1:], each) for each in sorted(files)),
    )
    once = {posixpath.normpath(each.path): each for each in entries}  # libraries are found at bin/../lib
    return tuple(replace(each, path=path) for path, each in sorted(once.items()))


def like_official(major: int) -> Image:
    home, debian = _installed(major), postgres_image.like_official()
    volume, data = (_HOME, f"{_HOME}/{major}/docker") if major >= 18 else (f"{_HOME}/data",) * 2
    busybox, _, *own = debian.layers
    start = (
        oci_layout.text("bin/before-start", _BEFORE_START, 0o755),
        oci_layout.directory("tmp", 0o1777),  # the programs may be installed below it
        oci_layout.directory(_HOME[1:], 0o1777, database_image.USER, database_image.USER),
    )
    variables = [f"PATH={home}/bin:/usr/bin:/bin", f"PGDATA={data}"]
    config = {**debian.config, "Entrypoint": ["/bin/before-start"], "Env": variables, "Volumes": {volume: {}}}
    return Image((busybox, _files(home), *own, start), config)

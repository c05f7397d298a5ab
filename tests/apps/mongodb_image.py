"""A stand-in for the image `mongo`: the server and its tools from conda-forge, and mongosh from npm.

They are installed once, with micromamba. `FIRST_START` is a program for the temporary server.
"""

import fcntl
import shutil
import subprocess
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from covey.model.specs import Mount
from covey.model.states import MountKind
from devcluster.images import oci_layout
from devcluster.images.oci_layout import Image, LayerEntry
from tests.apps.debian_packages import CACHE
from tests.support.data import database_image

DATA = "/data/db"
_PROGRAMS = ("mongod", "mongodump", "mongorestore", "node")
_INSTALL = """
micromamba create -q -y -p "$PWD/programs" --override-channels -c conda-forge mongodb=8.0 mongo-tools=100 nodejs=22
export PATH="$PWD/programs/bin:$PATH"
npm install --ignore-scripts --omit=optional --no-audit --no-fund --prefix shell mongosh@2.12.0
touch installed
"""
_SHELL = '#!/bin/sh\nexec node /opt/mongosh/node_modules/mongosh/bin/mongosh.js "$@"\n'
_ENTRY_POINT = f"""{database_image.START}
become {database_image.USER} {DATA} "$@"
NAME=$(setting MONGO_INITDB_ROOT_USERNAME) WORD=$(setting MONGO_INITDB_ROOT_PASSWORD)
if [ ! -e {DATA}/WiredTiger ] && [ -n "$NAME${{FIRST_START:-}}" ]; then
    mongod --bind_ip 127.0.0.1 --port 27017 --logpath /tmp/first.log --fork
    sleep "${{FIRST_START_S:-0}}"
    NAME=$NAME WORD=$WORD mongosh --quiet admin --eval "${{FIRST_START:-}};
        if (process.env.NAME) db.createUser({{user: process.env.NAME, pwd: process.env.WORD, roles: ['root']}})"
    mongod --shutdown
fi
exec "$@" --bind_ip_all ${{NAME:+--auth}}
"""


def _installed() -> Path:
    folder = CACHE / "mongodb-8.0"
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "installed").exists():
            assert shutil.which("micromamba"), "install micromamba, with which MongoDB is installed"
            shutil.rmtree(folder / "programs", ignore_errors=True)
            done = subprocess.run(
                ["sh", "-euc", _INSTALL], cwd=folder, capture_output=True, text=True, timeout=1800
            )
            assert done.returncode == 0, f"cannot install MongoDB\n{done.stdout}{done.stderr}"
    return folder


def _programs(folder: Path) -> Iterator[LayerEntry]:
    """They look for their own libraries in ../lib."""
    files = [folder / "bin" / each for each in _PROGRAMS]
    yield from map(oci_layout.directory, ("usr", "usr/bin", "usr/lib"))
    yield from (oci_layout.copied(f"usr/bin/{each.name}", each) for each in files)
    own = dict[str, LayerEntry]()
    for each in oci_layout.libraries(folder / "bin" / "mongod", folder / "bin" / "node"):
        path = Path("/", each.path)
        if path.is_relative_to(folder) and each.data:
            own[path.name] = LayerEntry(f"usr/lib/{path.name}", each.data, each.mode)
        elif not (path.is_relative_to(folder) or folder.is_relative_to(path)):
            yield each
    yield from own.values()


def shell_mount() -> Mount:
    """Containers need this for mongosh, whose 15,000 files would take long to unpack."""
    return Mount(MountKind.BIND, str(_installed() / "shell"), "/opt/mongosh", read_only=True)


@cache
def like_official() -> Image:
    folder = _installed()
    layers = (
        oci_layout.busybox_layer(),
        tuple(_programs(folder / "programs")),
        (oci_layout.text("bin/mongosh", _SHELL, 0o755),),
        (oci_layout.directory("data"), oci_layout.directory(DATA[1:]), *database_image.dash()),
        database_image.entry_point(_ENTRY_POINT),
    )
    variables = ["PATH=/usr/bin:/bin", f"HOME={DATA}"]
    return Image(layers, {**database_image.config("/", "mongod"), "Env": variables})

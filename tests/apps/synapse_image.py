"""An image of Synapse: Debian's Python, and the wheels from PyPI. Its first start writes the settings to /data."""

import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from devcluster.images import oci_layout
from devcluster.images.oci_layout import Image, LayerEntry
from tests.apps import debian_packages

_WHEELS = ("matrix-synapse==1.161.0", "psycopg2-binary")
_COMPILE = "-m compileall -q -f --invalidation-mode unchecked-hash"  # the files of a layer have no times
_START = """#!/bin/sh
set -eu
server="python3 -m synapse.app.homeserver -c /data/homeserver.yaml"
cd /data
[ -e homeserver.yaml ] || $server --generate-config --server-name chat.localhost --report-stats no
exec $server -c /etc/synapse.yaml
"""
_SETTINGS = """
listeners: [{port: 8008, type: http, bind_addresses: [0.0.0.0], resources: [{names: [client]}]}]
database: {name: psycopg2, args: {host: db, user: synapse, password: secret, cp_min: 5, cp_max: 10}}
log_config: null
trusted_key_servers: []
federation_domain_whitelist: []
enable_registration: true
enable_registration_without_verification: true
rc_message: {per_second: 1000, burst_count: 1000}
"""


def image() -> Image:
    python = debian_packages.layer("python3 curl", f"python3 {_COMPILE} /usr/lib/python3.*")
    version = next(each.link for each in python if each.path == "usr/bin/python3").removeprefix("python")
    own = (
        oci_layout.text("usr/local/bin/start", _START, 0o755),
        oci_layout.text("etc/synapse.yaml", _SETTINGS),
    )
    variables = ["PATH=/usr/local/bin:/usr/sbin:/usr/bin", "PYTHONPATH=/synapse"]
    return Image((python, _wheels(version), own), {"Cmd": ["start"], "Env": variables})


def _wheels(python: str) -> tuple[LayerEntry, ...]:
    kept = debian_packages.CACHE / f"{_WHEELS[0]}-{python}.tar"
    if not kept.exists():
        with tempfile.TemporaryDirectory(dir=kept.parent) as work:
            install = f"-m pip install -qq --no-compile --only-binary :all: --python-version {python}"
            for words in ([*install.split(), *_WHEELS, "--target"], _COMPILE.split()):
                subprocess.run([sys.executable, *words, "synapse"], cwd=work, check=True, timeout=1800)
            with tarfile.open(Path(work, "layer.tar"), "w") as archive:
                archive.add(Path(work, "synapse"), "synapse")
            Path(work, "layer.tar").rename(kept)
    return debian_packages.entries_of(kept)

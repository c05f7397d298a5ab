"""An S3 server outside the nodes of a dev cluster: SeaweedFS, as `make client-programs` installs it."""

import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from devcluster import cluster
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.data.backups import PASSWORD
from tests.support.docker_api.real_programs import search_path

_KEY, _SECRET = "the-access-key", "the-secret-key-of-the-storage"
# SeaweedFS names sockets in /tmp after its ports, so two servers need different ports even in different namespaces.
_PORT = 9_000 + os.getpid() % 250 * 4  # the fabric lets 8000 to 9999 pass


def find_weed() -> str:
    found = shutil.which("weed", path=search_path())
    return found or pytest.skip("this machine has no SeaweedFS")


class S3Server:
    """`secret` is the data of a destination on it."""

    def __init__(self, dev: DevCluster, folder: Path) -> None:
        self._dev, self._folder = dev, folder
        self._process: subprocess.Popen[bytes] | None = None
        self._url = f"http://{address_of(OUTSIDE)}:{_PORT}"
        self.secret = (
            f"RESTIC_REPOSITORY=s3:{self._url}/backups/covey\nRESTIC_PASSWORD={PASSWORD}\n"
            f"AWS_ACCESS_KEY_ID={_KEY}\nAWS_SECRET_ACCESS_KEY={_SECRET}\n"
        )
        credentials = [{"accessKey": _KEY, "secretKey": _SECRET}]
        user = {"name": "covey", "credentials": credentials, "actions": ["Admin", "Read", "Write", "List"]}
        (folder / "data").mkdir(parents=True)
        (folder / "s3.json").write_text(json.dumps({"identities": [user]}))

    def start(self) -> None:
        folder = self._folder
        options = [
            f"-dir={folder}/data",
            f"-ip={address_of(OUTSIDE)}",
            "-master.telemetry=false",
            "-volume.max=30",
        ]
        options += [
            "-master.volumeSizeLimitMB=256",
            "-volume.minFreeSpace=0",
            "-filer.localSocket=filer.sock",
        ]
        options += [f"-{part}.port={_PORT + n}" for n, part in enumerate(("master", "volume", "filer"), 1)]
        options += ["-s3", f"-s3.port={_PORT}", f"-s3.config={folder}/s3.json", "-s3.localSocket=s3.sock"]
        argv, _ = cluster.inside(self._dev.paths, OUTSIDE, [find_weed(), "server", *options])
        with (folder / "log").open("ab") as log:
            self._process = subprocess.Popen(argv, cwd=folder, stdout=log, stderr=log, start_new_session=True)
        self._dev.until(
            "the S3 server",
            lambda: "AccessDenied" in self._dev.exec(OUTSIDE, "curl", "-s", f"{self._url}/b/o"),
            120,
        )

    def kill(self) -> None:
        if self._process is not None:
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()
            self._process = None

"""Calls of Docker's API on single containers, as data, and the image that they run.

A call names its container by a letter, since each daemon gives it another id.
"""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from devcluster.images import oci_layout

IMAGE, DATABASE = "local/runs:1", "local/database:1"
NETWORKS = ("front", "back")
VOLUME, VOLUME_LABEL = "shared", "named"
FOLDER = "<folder>"
"""Stands for a folder of the host, of which each daemon has its own."""
NO_ANSWER = "no answer"
WAITING = "sleep 86400"
"""A container with this process has handlers for signals, and does nothing more by itself."""

# `runs 3 0` exits with 3 at its first start and with 0 at its second. From the third on, it serves /site.
_RUNS = f"""#!/bin/sh
trap 'echo stopped; exit 0' TERM
trap 'echo signalled; exit 5' USR1
echo run >> /site/runs
number=$(wc -l < /site/runs)
echo "run $number"
if [ "$number" -le $# ]; then shift $((number - 1)); exit "$1"; fi
httpd -h /site
echo waiting
{WAITING} &
wait
"""


def health_check(command: str) -> dict[str, object]:
    return {"Test": ["CMD", command], "Interval": 500_000_000, "Retries": 1}


def image_archives(folder: Path) -> list[bytes]:
    """The images as `docker save` writes them. The database also has an entrypoint, a volume, a port and a check."""
    own = (
        oci_layout.text("bin/runs", _RUNS, 0o755),
        *(oci_layout.directory(f"site{each}", 0o777) for each in ("", "/data", "/shared", "/host")),
        *(oci_layout.text(f"site{each}/first", "from the image\n") for each in ("", "/data", "/shared")),
    )
    plain: dict[str, object] = {"Cmd": ["runs"], "Env": ["PATH=/bin", "WORD=image"], "StopSignal": "SIGTERM"}
    database = plain | {
        "Entrypoint": ["env", "ENTERED=yes"],
        "Volumes": {"/site/data": {}},
        "ExposedPorts": {"80/tcp": {}},
        "Healthcheck": health_check("true"),
        "Labels": {"from": "image"},
    }
    archives = []
    for number, (name, config) in enumerate({IMAGE: plain, DATABASE: database}.items()):
        layout, archive = folder / str(number), folder / f"{number}.tar"
        oci_layout.write(oci_layout.Image((oci_layout.busybox_layer(), own), config), layout, "1", 0)
        subprocess.run(
            ["skopeo", "copy", "-q", f"oci:{layout}:1", f"docker-archive:{archive}:{name}"], check=True
        )
        archives.append(archive.read_bytes())
    return archives


@dataclass(frozen=True)
class Call:
    """A request. In its URL and body, `<a>` stands for the id of the container `a`."""

    verb: str
    container: str
    method: str
    url: str
    body: Any = None
    awaited: str = ""
    """For a call that changes nothing: it is repeated until dockerd's answer has this text, and Covey's is the same."""

    def __str__(self) -> str:
        body = "" if self.body is None else f" {json.dumps(self.body)}"
        return f"{self.verb} {self.container}: {self.method} {self.url}{body}"


def _url(path: str, /, **query: object) -> str:
    return f"{path}?{urlencode(query, safe='/')}" if query else path


def create(container: str, name: str = "", host: dict[str, Any] | None = None, **config: object) -> Call:
    body = {"Image": IMAGE, **config, "HostConfig": host or {}}
    return Call(
        "create", container, "POST", _url("/containers/create", name=name or f"box-{container}"), body
    )


def post(verb: str, container: str, body: object = None, **query: object) -> Call:
    """`start`, `stop`, `kill`, `restart`, `wait`, `pause`, `unpause`, `rename` or `update`."""
    return Call(verb, container, "POST", _url(f"/containers/<{container}>/{verb}", **query), body)


def read(verb: str, container: str, **query: object) -> Call:
    """`archive`, `changes` or `logs`."""
    return Call(verb, container, "GET", _url(f"/containers/<{container}>/{verb}", **query))


def remove(container: str, **query: object) -> Call:
    return Call("rm", container, "DELETE", _url(f"/containers/<{container}>", **query))


def execute(container: str, script: str, awaited: str = "") -> Call:
    body = {"Cmd": ["sh", "-c", script], "AttachStdout": True, "AttachStderr": True}
    return Call("exec", container, "POST", f"/containers/<{container}>/exec", body, awaited)


def put(container: str, path: str, as_user: bool = False, /, **files: str) -> Call:
    url = _url(f"/containers/<{container}>/archive", path=path, copyUIDGID=int(as_user))
    return Call("put", container, "PUT", url, files)


def connect(container: str, network: str, *aliases: str) -> Call:
    body = {"Container": f"<{container}>", "EndpointConfig": {"Aliases": aliases} if aliases else {}}
    return Call("connect", container, "POST", f"/networks/{network}/connect", body)


def disconnect(container: str, network: str) -> Call:
    return Call(
        "disconnect", container, "POST", f"/networks/{network}/disconnect", {"Container": f"<{container}>"}
    )


def listing(**filters: str) -> Call:
    """`docker ps`, and with filters `docker ps --all`."""
    query = {"all": 1, "filters": json.dumps({key: [value] for key, value in filters.items()})}
    return Call("ps", "", "GET", _url("/containers/json", **(query if filters else {})))


def prune_volumes() -> Call:
    """Spares the labelled volume. Without `all`, Docker 26 would also spare the anonymous volumes of `--mount`."""
    filters = {"all": ["true"], "label!": [VOLUME_LABEL]}
    return Call("prune", "", "POST", _url("/volumes/prune", filters=json.dumps(filters)))


def fetch(port: int, awaited: str = "run") -> Call:
    """Ask a published port for a file, from outside of the host."""
    return Call("fetch", "", "GET", f":{port}/runs", awaited=awaited)


def policy(name: str, retries: int = 0) -> dict[str, Any]:
    return {"RestartPolicy": {"Name": name, "MaximumRetryCount": retries}}

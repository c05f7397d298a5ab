"""The sample images: a web service in two versions that says which task answers, network tools, and a database."""

import fcntl
import hashlib
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from covey.errors import Unavailable
from covey.io.cleanup import clean_up

from . import oci_layout

# busybox's httpd has no handler for SIGTERM, and the first process of a container is not killed by a signal
# without a handler. Without the shell, each stop would take the whole grace period.
_SERVE = """#!/bin/sh
trap 'exit 0' TERM INT
httpd -f -v -p "${PORT:-80}" -h /www &
wait
"""
_ANSWER = """#!/bin/sh
client=${{REMOTE_ADDR#[}}; client=${{client%]}}; client=${{client#::ffff:}}
printf 'Content-Type: text/plain\\r\\n\\r\\n'
printf 'version={version} task=%s node=%s client=%s\\n' "$COVEY_TASK_NAME" "$COVEY_NODE_NAME" "$client"
"""
references = ("demo/web:1", "demo/web:2", "demo/tools:1")
_REDIS = Path("/usr/bin/redis-check-rdb")  # Debian's server, in a package that starts no daemon
_TOOLS = ("ping", "curl")  # nslookup is busybox's: the libraries of BIND's would triple what each node pulls
_PATH = "PATH=/bin:/usr/bin"


@dataclass(frozen=True, slots=True)
class Sample:
    """An image and the name it gets in the registry."""

    name: str
    tag: str
    image: oci_layout.Image

    @property
    def reference(self) -> str:
        """The name and tag of the image."""
        return f"{self.name}:{self.tag}"

    @property
    def folder(self) -> str:
        """The directory name of its OCI layout."""
        return _folder(self.reference)


def samples() -> Iterator[Sample]:
    """Return all sample images."""
    yield from (Sample("demo/web", version, web(version)) for version in ("1", "2"))
    yield Sample("demo/tools", "1", tools())
    if _REDIS.exists():
        yield Sample("demo/redis", "1", redis())


def available() -> tuple[str, ...]:
    """Return the references of the samples that this machine has the programs for. A cluster works without Redis."""
    return (*references, "demo/redis:1") if _REDIS.exists() else references


def web(version: str) -> oci_layout.Image:
    """Return `demo/web`, which responds on port 80 with its version, task, node and the client's address."""
    answer = (
        oci_layout.directory("www"),
        oci_layout.directory("www/cgi-bin"),
        oci_layout.text("bin/serve", _SERVE, 0o755),
        oci_layout.text("www/cgi-bin/index.cgi", _ANSWER.format(version=version), 0o755),
    )
    config: dict[str, object] = {
        "Entrypoint": ["/bin/serve"],
        "Env": [_PATH, f"VERSION={version}"],
        "WorkingDir": "/",
        "ExposedPorts": {"80/tcp": {}},
        "StopSignal": "SIGTERM",
    }
    return oci_layout.Image((oci_layout.busybox_layer(), answer), config)


def tools() -> oci_layout.Image:
    """Return `demo/tools`, which has a shell, ping, curl and nslookup. By default, it only waits."""
    programs = {name: _found(name) for name in _TOOLS}
    busybox = [
        entry for entry in oci_layout.busybox_layer() if entry.path not in {f"bin/{name}" for name in _TOOLS}
    ]
    idle = "#!/bin/sh\ntrap 'exit 0' TERM INT\nwhile :; do sleep 3600 & wait $!; done\n"
    own = [
        *oci_layout.libraries(*programs.values()),
        oci_layout.directory("usr/bin"),
        *(oci_layout.copied(f"usr/bin/{name}", path) for name, path in programs.items()),
        oci_layout.text("bin/idle", idle, 0o755),
        oci_layout.text("etc/nsswitch.conf", "hosts: files dns\n"),
    ]
    config: dict[str, object] = {
        "Cmd": ["/bin/idle"],
        "Env": [_PATH],
        "WorkingDir": "/",
        "StopSignal": "SIGTERM",
    }
    return oci_layout.Image((tuple(busybox), tuple(own)), config)


def redis() -> oci_layout.Image:
    """Return `demo/redis`: Redis without a password, which writes every change to /data."""
    own = (
        *oci_layout.libraries(_REDIS),
        oci_layout.directory("data"),
        oci_layout.copied("bin/redis-server", _REDIS),
    )
    config: dict[str, object] = {
        "Cmd": ["redis-server", "--protected-mode", "no", "--appendonly", "yes"],
        "Env": [_PATH],
        "WorkingDir": "/data",
        "ExposedPorts": {"6379/tcp": {}},
    }
    return oci_layout.Image((oci_layout.busybox_layer(), own), config)


def _found(name: str) -> Path:
    path = shutil.which(name, path="/usr/bin:/bin:/usr/sbin:/sbin")
    if path is None:
        raise Unavailable(
            f"{name} is not installed, but the image demo/tools needs it; run `make demo-setup`"
        )
    return Path(path).resolve()


def write_all(folder: Path) -> None:
    """Write each sample image to `folder` as an OCI layout, unless it is there and current.

    The images contain files of this machine. A stamp of these files and of this code shows whether they are current.
    If two processes do this at once, one of them writes and the other waits.
    """
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f"{folder.name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        stamp, current = folder / "stamp", _stamp()
        if stamp.exists() and stamp.read_text() == current:
            return
        clean_up(folder)
        for sample in samples():
            oci_layout.write(sample.image, folder / sample.folder, sample.tag, compression=1)
        stamp.write_text(current)


def _stamp() -> str:
    sources = [Path(__file__), Path(oci_layout.__file__), oci_layout.BUSYBOX, *map(_found, _TOOLS)]
    sources += filter(Path.exists, [_REDIS])
    facts = [(str(path), path.stat().st_size, path.stat().st_mtime_ns) for path in sources]
    return hashlib.sha256(repr(facts).encode()).hexdigest()


def push(reference: str, folder: Path, registry: str, enter: list[str]) -> None:
    """Copy an image from `folder` to `registry` with skopeo, which `enter` runs on the fabric."""
    source = f"oci:{folder / _folder(reference)}:{reference.rpartition(':')[2]}"
    target = f"docker://{registry}/{reference}"
    argv = [
        *enter,
        "skopeo",
        "--insecure-policy",
        "copy",
        "--quiet",
        "--dest-tls-verify=false",
        source,
        target,
    ]
    try:
        done = subprocess.run(argv, capture_output=True, text=True, timeout=120, check=False)
    except subprocess.TimeoutExpired as error:
        raise Unavailable(f"pushing {reference} to {registry} timed out after 120 s") from error
    if done.returncode != 0:
        raise Unavailable(f"cannot push {reference} to {registry}: {done.stderr.strip()}")


def _folder(reference: str) -> str:
    return reference.replace("/", "-").replace(":", "-")

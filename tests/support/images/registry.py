"""A registry on loopback for one test: Debian's docker-registry on a free port, with or without a password."""

import os
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import msgspec

from covey.io import netns
from devcluster import namespaces
from devcluster.images.oci_layout import Image, write
from devcluster.registry import serve_command
from tests.support.processes.ports import free_port
from tests.support.waiting import wait_until

# bcrypt of "secret" with a made-up salt, as htpasswd writes it.
HTPASSWD = "covey:$2b$05$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a\n"


class Registry:
    """A running registry: its address, its process, and the folder from which images are pushed."""

    def __init__(
        self, address: str, pid: int, directory: Path, credentials: Sequence[str], enter: Sequence[str] = ()
    ) -> None:
        self.address = address
        self.pid = pid
        self._directory = directory
        self._credentials = credentials
        self._enter = enter

    def push(self, image: Image, name: str) -> str:
        """Push `image` as `name` (repository:tag); returns the manifest's digest."""
        layout = self._directory / "layouts" / name.replace("/", "_").replace(":", "_")
        digest = write(image, layout, "1")
        self._skopeo(f"oci:{layout}:1", f"docker://{self.address}/{name}")
        return digest

    def push_list(self, images: dict[str, Image], name: str) -> None:
        """Push an image list with one image for each architecture."""
        layout = self._directory / "layouts" / name.replace("/", "_").replace(":", "_")
        entries = []
        for architecture, image in images.items():
            write(image, layout, architecture)
            (entry,) = msgspec.json.decode((layout / "index.json").read_bytes())["manifests"]
            entries.append({**entry, "platform": {"os": "linux", "architecture": architecture}})
            entries[-1].pop("annotations")
        inner = msgspec.json.encode(
            {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": entries}
        )
        digest = (
            subprocess.run(["sha256sum"], input=inner, capture_output=True, check=True).stdout[:64].decode()
        )
        (layout / "blobs" / "sha256" / digest).write_bytes(inner)
        top = {
            "mediaType": "application/vnd.oci.image.index.v1+json",
            "digest": f"sha256:{digest}",
            "size": len(inner),
            "annotations": {"org.opencontainers.image.ref.name": "1"},
        }
        (layout / "index.json").write_bytes(msgspec.json.encode({"schemaVersion": 2, "manifests": [top]}))
        self._skopeo("--multi-arch=all", f"oci:{layout}:1", f"docker://{self.address}/{name}")

    def _skopeo(self, *arguments: str) -> None:
        command = [
            *self._enter,
            "skopeo",
            "copy",
            "--quiet",
            "--dest-tls-verify=false",
            *self._credentials,
            *arguments,
        ]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60)
        assert done.returncode == 0, done.stderr


@contextmanager
def registry(
    directory: Path,
    *,
    password: bool = False,
    port: int = 0,
    certificate: tuple[Path, Path] | None = None,
    host: str = "127.0.0.1",
    inside: Path | None = None,
) -> Iterator[Registry]:
    """Run a registry; with `password`, user `covey` and password `secret` are asked for.

    With a `certificate` and its key, it speaks only TLS. It can run `inside` a network namespace with the address `host`.
    """
    directory.mkdir(parents=True, exist_ok=True)
    port = port or free_port()
    config: dict[str, object] = {
        "version": "0.1",
        "log": {"level": "error"},
        "storage": {"filesystem": {"rootdirectory": str(directory / "data")}},
        "http": {"addr": f"{host}:{port}"},
    }
    if certificate is not None:
        tls = {"certificate": str(certificate[0]), "key": str(certificate[1])}
        config["http"] = {"addr": f"{host}:{port}", "tls": tls}
    if password:
        (directory / "htpasswd").write_text(HTPASSWD)
        config["auth"] = {"htpasswd": {"realm": "test", "path": str(directory / "htpasswd")}}
    (directory / "config.yml").write_bytes(msgspec.json.encode(config))  # JSON is YAML
    enter = namespaces.command(inside, []) if inside is not None else []
    child = subprocess.Popen(
        [*enter, *serve_command("docker-registry", str(directory / "config.yml"))],
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        env={**os.environ, "OTEL_TRACES_EXPORTER": "none"},
    )
    try:
        netns.call_inside(
            inside, lambda: wait_until("docker-registry to listen", lambda: _listens(host, port, child))
        )
        credentials = ["--dest-creds=covey:secret"] if password else []
        yield Registry(f"{host}:{port}", child.pid, directory, credentials, enter)
    finally:
        child.kill()
        child.wait()


def _listens(host: str, port: int, child: "subprocess.Popen[bytes]") -> bool:
    assert child.poll() is None, "docker-registry ended"
    with socket.create_connection((host, port), timeout=1):
        return True

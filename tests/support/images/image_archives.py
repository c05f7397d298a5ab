"""Makes archives of images as Docker and others write them. It shares no code with Covey's reader and writer."""

import gzip
import hashlib
import io
import json
import random
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from covey.io.architecture import architecture
from devcluster.images.oci_layout import BUSYBOX, libraries

OCI = "application/vnd.oci.image"
Files = dict[str, bytes | Path]
"""The files of an archive by name. A `Path` is a symbolic link."""


def digest(data: bytes) -> str:
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def encoded(document: object) -> bytes:
    return json.dumps(document, separators=(",", ":")).encode()


def tar(files: Mapping[str, bytes | Path]) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        for name, content in files.items():
            info = tarfile.TarInfo(name)
            info.mode = 0o755
            if isinstance(content, Path):
                info.type, info.linkname = tarfile.SYMTYPE, str(content)
                archive.addfile(info)
            else:
                info.size = len(content)
                archive.addfile(info, io.BytesIO(content))
    return out.getvalue()


def noise(size: int, seed: int) -> bytes:
    """A layer with a file that cannot be compressed."""
    rng = random.Random(seed)
    return tar(
        {f"noise-{seed}": b"".join(rng.randbytes(min(10**6, size - at)) for at in range(0, size, 10**6))}
    )


def shell_layer() -> bytes:
    files: Files = {each.path: each.data for each in libraries(BUSYBOX) if each.data}
    links = {f"bin/{name}": Path("busybox") for name in ("sh", "cat", "sleep")}
    return tar({**files, "bin/busybox": BUSYBOX.read_bytes(), **links})


@dataclass(frozen=True)
class SampleImage:
    """Uncompressed layers, the lowest first. With `shell_layer`, it prints `/version` and keeps running."""

    layers: Sequence[bytes]
    names: Sequence[str] = ()
    architecture: str = architecture()

    @property
    def config(self) -> bytes:
        command = ["/bin/sh", "-c", "trap exit TERM; cat /version; sleep 3600 & wait"]
        return encoded(
            {
                "architecture": self.architecture,
                "os": "linux",
                "created": "2026-01-02T03:04:05.123456789Z",
                "config": {"Cmd": command, "Env": ["PATH=/bin"], "Labels": {"made": "by a test"}},
                "rootfs": {"type": "layers", "diff_ids": [digest(each) for each in self.layers]},
            }
        )

    @property
    def id(self) -> str:
        return digest(self.config)


def runnable(version: str, *names: str, more: Sequence[bytes] = ()) -> SampleImage:
    return SampleImage([shell_layer(), *more, tar({"version": f"{version}\n".encode()})], names)


def old_docker(*images: SampleImage) -> Files:
    """As `docker save` up to version 24: a folder for each layer, and a link in place of a repeated one."""
    files, first, listed = Files(), dict[bytes, str](), list[object]()
    for image in images:
        layers = [f"{digest(f'{image.id}{n}'.encode())[7:]}/layer.tar" for n in range(len(image.layers))]
        for name, layer in zip(layers, image.layers, strict=True):
            files[name] = layer if first.setdefault(layer, name) == name else Path("..", first[layer])
        files[f"{image.id[7:]}.json"] = image.config
        listed.append({"Config": f"{image.id[7:]}.json", "RepoTags": image.names or None, "Layers": layers})
    return files | {"manifest.json": encoded(listed)}


def put(files: Files, data: bytes, kind: str) -> dict[str, Any]:
    """Add a blob, and return its descriptor."""
    files[f"blobs/sha256/{digest(data)[7:]}"] = data
    return {"mediaType": f"{OCI}.{kind}", "digest": digest(data), "size": len(data)}


def put_image(files: Files, image: SampleImage, *, compress: bool = False) -> dict[str, Any]:
    layers = [
        put(files, gzip.compress(each, 1, mtime=0), "layer.v1.tar+gzip")
        if compress
        else put(files, each, "layer.v1.tar")
        for each in image.layers
    ]
    config = put(files, image.config, "config.v1+json")
    manifest = {
        "schemaVersion": 2,
        "mediaType": f"{OCI}.manifest.v1+json",
        "config": config,
        "layers": layers,
    }
    return put(files, encoded(manifest), "manifest.v1+json")


def with_index(files: Files, entries: Sequence[object]) -> Files:
    index = encoded({"schemaVersion": 2, "manifests": entries or None})
    return files | {"index.json": index, "oci-layout": b'{"imageLayoutVersion":"1.0.0"}'}


def oci(*images: SampleImage, compress: bool = True) -> Files:
    """As buildah and podman write it."""
    files = Files()
    entries = [
        put_image(files, image, compress=compress)
        | {"annotations": {"org.opencontainers.image.ref.name": name}}
        for image in images
        for name in image.names or [""]
    ]
    return with_index(files, entries)


def new_docker(*images: SampleImage) -> Files:
    """As `docker save` since version 25: both formats. Images without a name are only in `manifest.json`."""
    files, entries, listed = Files(), list[object](), list[object]()
    for image in images:
        entry = put_image(files, image)
        for name in image.names:
            names = {
                "io.containerd.image.name": name,
                "org.opencontainers.image.ref.name": name.rpartition(":")[2],
            }
            entries.append(entry | {"annotations": names})
        config, *layers = (f"blobs/sha256/{digest(each)[7:]}" for each in (image.config, *image.layers))
        listed.append({"Config": config, "RepoTags": image.names or None, "Layers": layers})
    return with_index(files, entries) | {"manifest.json": encoded(listed)}


def several_platforms(name: str, present: Sequence[SampleImage], absent: Sequence[SampleImage] = ()) -> Files:
    """As Docker with containerd's store: an index with an attestation, and with platforms that were never pulled."""
    files = Files()
    entries = [*(put_image(Files(), each) for each in absent), *(put_image(files, each) for each in present)]
    statement = put(files, b"{}", "") | {"mediaType": "application/vnd.in-toto+json"}
    config = put(files, encoded({"os": "unknown", "architecture": "unknown"}), "config.v1+json")
    entries.append(
        put(files, encoded({"schemaVersion": 2, "config": config, "layers": [statement]}), "manifest.v1+json")
    )
    index = put(files, encoded({"schemaVersion": 2, "manifests": entries}), "index.v1+json")
    return with_index(files, [index | {"annotations": {"io.containerd.image.name": name}}])


def written(folder: Path, files: Files, name: str = "image.tar") -> str:
    """Write an archive, and return its path."""
    (folder / name).write_bytes(tar(files))
    return str(folder / name)

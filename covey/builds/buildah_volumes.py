"""Hides the volumes of a base image from an old buildah, which drops what RUN steps change in them.

The steps run on a twin of the image that declares none, and the built image gets them back at its end. The twin has the
same layers. buildah skips the layers that it has, so an archive with empty files in their place is enough to load it.
"""

import hashlib
import io
import json
import tarfile
from collections.abc import Mapping
from typing import Any


def without_volumes(described: Mapping[str, Any]) -> tuple[str, bytes]:
    """Return the id of the twin of an image with this configuration, and its archive."""
    config = {key: value for key, value in described["config"].items() if key != "Volumes"}
    text = json.dumps({**described, "config": config}).encode()
    layers = [f"{each.partition(':')[2]}.tar" for each in described["rootfs"].get("diff_ids") or ()]
    manifest = json.dumps([{"Config": "config.json", "Layers": layers}]).encode()
    files = {"manifest.json": manifest, "config.json": text, **dict.fromkeys(layers, b"")}
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return hashlib.sha256(text).hexdigest(), packed.getvalue()

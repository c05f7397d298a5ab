"""Finds what buildah 1.28 has removed from an image because a step had a mount there.

`buildah_mounts` prevents that for known paths, and for these in a second run.
No command lists the files of a layer, so this reads the store.
"""

import gzip
import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

_TARGET = re.compile(r"--mount=\S*?\btarget=(/[^,\s]+)")


def mount_targets(text: str) -> set[str]:
    """Return the targets of the mounts in steps that were written for buildah."""
    return set(_TARGET.findall(text))


def removed_targets(
    store: Mapping[str, Any], image_id: str, history: Sequence[Mapping[str, Any]]
) -> Iterator[str]:
    """Yield each target that the layer of its step deletes. `store` is as in `buildah info`. Raises `OSError`."""
    start = f"{store['GraphRoot']}/{store['GraphDriverName']}"
    images, layers = (
        {each["id"]: each for each in json.loads(Path(f"{start}-{kind}/{kind}.json").read_bytes())}
        for kind in ("images", "layers")
    )
    layer = layers.get(images.get(image_id, {}).get("layer"))
    for step in (each for each in reversed(history) if not each.get("empty_layer")):
        if layer is None:  # the rest is in another store
            return
        if targets := mount_targets(step.get("created_by", "")):
            with gzip.open(f"{start}-layers/{layer['id']}.tar-split.gz") as entries:
                names = {json.loads(each).get("name", "") for each in entries if b".wh." in each}
            yield from targets & {posixpath.normpath(f"/{each}".replace("/.wh.", "/")) for each in names}
        layer = layers.get(layer.get("parent"))

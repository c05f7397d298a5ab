"""What the manifest of an image says: its platforms and media type, and whether a node matches them. Pure."""

import re
from collections.abc import Iterable
from typing import Any

import msgspec

from covey import limits
from covey.model.objects import Node
from covey.model.placement.constraint import architecture
from covey.model.specs import Platform

_WORD = re.compile(r"[A-Za-z0-9_.-]{1,32}")
_DIGEST = re.compile(r"sha\d{3}:[0-9a-f]{64,128}")
_UNKNOWN = "unknown"  # BuildKit's value for a manifest that is not an image, but describes one


def made_for(platforms: Iterable[Platform], node: Node) -> bool:
    """Return whether an image for these platforms runs on a node. Without platforms, it runs on all nodes."""
    known = tuple(platforms)
    mine = node.description.platform
    return not known or any(
        (not p.os or p.os.lower() == mine.os.lower())
        and (not p.architecture or architecture(p.architecture) == architecture(mine.architecture))
        for p in known
    )


def of_manifest(raw: bytes) -> tuple[Platform, ...] | None:
    """Return the platforms in a list of manifests (OCI's index, Docker's manifest list), sorted and without duplicates.

    The result is None for the manifest of a single image, which has its platform in its configuration. It is empty if
    the platform of an image in the list is unknown, because that image may suit any node.
    """
    listed = _object(raw).get("manifests")
    if not isinstance(listed, list):
        return None
    found = [_platform(entry.get("platform")) for entry in listed if isinstance(entry, dict)]
    images = [platform for platform in found if platform.os != _UNKNOWN]
    each_once = tuple(dict.fromkeys(images))
    complete = all(platform.os and platform.architecture for platform in each_once)
    return each_once if complete and len(each_once) <= limits.image_platforms_max else ()


def listed_images(raw: bytes) -> dict[str, tuple[Platform, ...]]:
    """Return the images in a list of manifests: the platforms of each digest. A single image lists none."""
    listed, found = _object(raw).get("manifests"), dict[str, tuple[Platform, ...]]()
    for entry in listed if isinstance(listed, list) else ():
        digest = entry.get("digest") if isinstance(entry, dict) else None
        if isinstance(digest, str) and _DIGEST.fullmatch(digest):
            found[digest] = (*found.get(digest, ()), _platform(entry.get("platform")))
    return found


def media_type(raw: bytes) -> str:
    """Return the media type of a manifest, or of a list of them. OCI's may leave it out."""
    manifest = _object(raw)
    named = manifest.get("mediaType")
    if isinstance(named, str) and named:
        return named
    kind = "index" if "manifests" in manifest else "manifest"
    return f"application/vnd.oci.image.{kind}.v1+json"


def of_config(raw: bytes) -> tuple[Platform, ...]:
    """Return the platform in the configuration of an image, if it has one."""
    platform = _platform(_object(raw))
    return (platform,) if platform.os and platform.architecture else ()


def _platform(entry: Any) -> Platform:
    return Platform(*(_word(entry, field) for field in ("os", "architecture")))


def _word(entry: Any, field: str) -> str:
    """Return a value from the registry if it is a valid name."""
    value = entry.get(field) if isinstance(entry, dict) else None
    return value if isinstance(value, str) and _WORD.fullmatch(value) else ""


def _object(raw: bytes) -> dict[str, Any]:
    try:
        return msgspec.json.decode(raw, type=dict[str, Any])
    except msgspec.DecodeError:
        return {}

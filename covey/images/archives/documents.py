"""The JSON in archives of images, as far as it is used: see the OCI image specification 1.1, and Docker's 1.3."""

import hashlib

from msgspec import Struct

INDEX_FILE, LIST_FILE, LAYOUT_FILE = "index.json", "manifest.json", "oci-layout"

OCI_INDEX = "application/vnd.oci.image.index.v1+json"
OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
OCI_CONFIG = "application/vnd.oci.image.config.v1+json"
OCI_LAYER = "application/vnd.oci.image.layer.v1.tar"
DOCKER_CONFIG = "application/vnd.docker.container.image.v1+json"

FULL_NAME = "io.containerd.image.name"
REFERENCE_NAME = "org.opencontainers.image.ref.name"
"""Annotations with an image's name. The second is a whole name for podman and buildah, and only the tag for Docker."""


class Descriptor(Struct, frozen=True, rename="camel", omit_defaults=True, kw_only=True):
    """A reference to a blob."""

    media_type: str = ""
    digest: str
    size: int
    annotations: dict[str, str] | None = None


class Manifest(Struct, frozen=True, rename="camel", omit_defaults=True):
    """The manifest of an image or, if it has `manifests`, an index."""

    schema_version: int = 0
    media_type: str = ""
    config: Descriptor | None = None
    layers: list[Descriptor] | None = None
    manifests: list[Descriptor] | None = None


class SavedImage(Struct, frozen=True, rename="pascal", kw_only=True):
    """An item of `manifest.json`. `config` and `layers` are names of files."""

    config: str
    repo_tags: list[str] | None = None
    layers: list[str] | None = None


class _LayerDigests(Struct, frozen=True):
    diff_ids: list[str] | None = None


class _Settings(Struct, frozen=True, rename="pascal"):
    labels: dict[str, str] | None = None


class Configuration(Struct, frozen=True):
    """The configuration of an image."""

    os: str = ""
    architecture: str = ""
    created: str | None = None
    config: _Settings | None = None
    rootfs: _LayerDigests | None = None

    @property
    def diff_ids(self) -> list[str]:
        """The digests of the uncompressed layers, the lowest first."""
        return (self.rootfs.diff_ids if self.rootfs else None) or []

    @property
    def labels(self) -> dict[str, str]:
        """The image's labels."""
        return (self.config.labels if self.config else None) or {}


def digest_of(data: bytes) -> str:
    """Return the digest of a blob."""
    return f"sha256:{hashlib.sha256(data).hexdigest()}"


def blob_file(digest: str) -> str:
    """Return the name of a blob's file."""
    return f"blobs/{digest.replace(':', '/')}"

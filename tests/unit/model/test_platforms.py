"""Tests the platforms of an image, and which nodes can run it."""

from collections.abc import Mapping

import msgspec
import pytest

from covey import limits
from covey.model.images.platforms import made_for, of_config, of_manifest
from covey.model.objects import Node, NodeDescription
from covey.model.specs import Platform

AMD, ARM = Platform("linux", "amd64"), Platform("linux", "arm64")


def listing(*platforms: Mapping[str, object] | None) -> bytes:
    return msgspec.json.encode(
        {"manifests": [{"digest": "sha256:0", "platform": each} for each in platforms]}
    )


def said(platform: Platform, **more: object) -> dict[str, object]:
    return {"os": platform.os, "architecture": platform.architecture, **more}


def on(os: str, architecture: str) -> Node:
    return Node(id="n", description=NodeDescription(platform=Platform(os, architecture)))


def test_an_image_list_gives_each_platform_once() -> None:
    attestation = {"os": "unknown", "architecture": "unknown"}
    raw = listing(said(AMD), said(ARM, variant="v8"), said(ARM), attestation)
    assert of_manifest(raw) == (AMD, ARM)


@pytest.mark.parametrize(
    "raw",
    [
        listing(said(AMD), None),
        listing(said(AMD), {"os": "linux"}),
        listing(said(AMD), {"os": "linux", "architecture": "two words"}),
        listing({"os": 5, "architecture": ["amd64"]}),
        listing(
            *({"os": "linux", "architecture": f"a{nth}"} for nth in range(limits.image_platforms_max + 1))
        ),
        listing(),
    ],
)
def test_an_image_list_with_an_unknown_platform_suits_every_node(raw: bytes) -> None:
    assert of_manifest(raw) == ()


def test_a_single_image_has_its_platform_in_its_configuration() -> None:
    assert of_manifest(b'{"config": {"digest": "sha256:0"}, "layers": []}') is None
    assert of_config(msgspec.json.encode(said(ARM, rootfs={}))) == (ARM,)


@pytest.mark.parametrize("raw", [b"", b"[]", b"{", b"{}", b'{"os": "linux"}', b"\xff"])
def test_an_image_without_a_platform_suits_every_node(raw: bytes) -> None:
    assert of_config(raw) == ()
    assert of_manifest(raw) is None


def test_platforms_match_the_kernels_names_for_an_architecture() -> None:
    assert made_for((), on("linux", "riscv64"))
    assert made_for((AMD, ARM), on("linux", "aarch64"))
    assert not made_for((AMD,), on("linux", "arm64"))
    assert not made_for((AMD,), on("windows", "amd64"))
    assert made_for((Platform("linux"),), on("Linux", "s390x"))

"""A host's policy on signatures holds for what it pulls, what it has already, what mirrors have, and what was loaded."""

import asyncio
from collections.abc import Container, Iterator
from pathlib import Path

import pytest

from agent.images.policy_watcher import PolicyWatcher
from covey.errors import FailedPrecondition, Unavailable
from covey.model.images.registries import RegistrySettings
from tests.support.images.registry import registry
from tests.support.images.signing import (
    Signer,
    causes,
    checking_store,
    command_of,
    lacks_sigstore,
    named_image,
    signer,
)

pytestmark = pytest.mark.root
UNSIGNED = (
    "refused by this node's signature policy: A signature was required, but no signature exists; sign it"
)


@pytest.fixture
def keys() -> Iterator[Signer]:
    with signer() as made:
        yield made


def test_only_signed_images_run_even_if_the_node_has_others(tmp_path: Path, keys: Signer) -> None:
    images = checking_store(tmp_path, keys)
    with registry(tmp_path / "registry") as server:
        signed, unsigned = f"{server.address}/team/web:1", f"{server.address}/team/other:1"
        digest = server.push(named_image("same"), "team/other:1")
        keys.copy(unsigned, signed)
        assert command_of(images, unsigned) == "same"
        keys.demand({f"{server.address}/team": keys.signed_by})
        assert command_of(images, f"{signed}@{digest}") == "same"
        with pytest.raises(FailedPrecondition, match=f"{UNSIGNED}.*the node's own copy cannot be used"):
            command_of(images, unsigned)
    assert command_of(checking_store(tmp_path, keys), f"{signed}@{digest}") == "same", (
        "the next agent needs no registry"
    )


@pytest.mark.campaign
def test_a_signature_counts_for_its_name_and_while_its_key_is_trusted(tmp_path: Path, keys: Signer) -> None:
    images = checking_store(tmp_path, keys)
    keys.demand({}, keys.signed_by)
    with registry(tmp_path / "registry") as server:
        signed = f"{server.address}/web:1"
        digest = server.push(named_image("web"), "web:1")
        keys.copy(signed, signed)
        keys.copy(signed, f"{server.address}/renamed:1", sign=False)
        assert command_of(images, signed) == command_of(images, f"{signed}@{digest}") == "web"
        with pytest.raises(FailedPrecondition, match=r"Signature for identity .*/web:1.* is not accepted"):
            command_of(images, f"{server.address}/renamed@{digest}")
        keys.new_key("second")
        with pytest.raises(FailedPrecondition, match="refused by this node's signature policy"):
            command_of(images, signed)
    with pytest.raises(Unavailable, match=r"does not answer.*own copy cannot be used"):
        command_of(images, signed)


@pytest.mark.campaign
def test_a_mirror_needs_the_signature_for_the_registrys_name(tmp_path: Path, keys: Signer) -> None:
    with registry(tmp_path / "mirror") as mirror:
        with registry(tmp_path / "origin") as origin:
            images = checking_store(
                tmp_path, keys, RegistrySettings(mirrors=((origin.address, f"{mirror.address}/m"),))
            )
            keys.demand({origin.address: keys.signed_by})
            for name in ("web", "db"):
                origin.push(named_image(name), f"{name}:1")
                keys.copy(f"{origin.address}/{name}:1", f"{origin.address}/{name}:1")
            mirror.push(named_image("unsigned"), "m/web:1")
            keys.copy(f"{origin.address}/db:1", f"{mirror.address}/m/db:1", sign=False)
            assert command_of(images, f"{origin.address}/web:1") == "web"
        assert command_of(images, f"{origin.address}/db:1") == "db"


def test_a_loaded_image_is_refused_under_a_name_that_needs_a_signature(tmp_path: Path, keys: Signer) -> None:
    async def fetch(_folder: Path, _unpacked: Container[str]) -> None:
        pytest.fail("nothing is fetched")

    keys.demand({"registry.example.com": keys.signed_by})
    with pytest.raises(FailedPrecondition, match="loaded or built into the cluster, so it has no signature"):
        asyncio.run(
            checking_store(tmp_path, keys).ensure_from(f"registry.example.com/web@sha256:{'0' * 64}", fetch)
        )


def test_a_policy_that_skopeo_cannot_apply_is_a_condition(tmp_path: Path, keys: Signer) -> None:
    watcher, by_cosign = (
        PolicyWatcher(str(keys.policy), tmp_path),
        {"type": "sigstoreSigned", "keyPath": str(keys.key)},
    )
    keys.demand({"a.test": [*keys.signed_by, by_cosign]})
    assert ("cannot check signatures by cosign" in causes(watcher)) is lacks_sigstore()
    keys.demand({"a.test": [{**by_cosign, "ofLaterVersions": 1}]})
    assert causes(watcher).endswith('cannot read the signature policy: Unknown key "ofLaterVersions"')
    keys.demand({"a.test": [{**keys.signed_by[0], "keyPath": str(keys.policy)}]})
    assert "not a public key" in causes(watcher)
    keys.policy.write_text("{")
    assert "cannot be read" in causes(watcher)
    keys.demand({"a.test": keys.signed_by})
    assert (causes(watcher), list(tmp_path.iterdir())) == ("", [])

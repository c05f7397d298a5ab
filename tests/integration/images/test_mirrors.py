"""Mirrors are asked before their registry, and a registry's certificate is checked with its CA file."""

import asyncio
import time
from pathlib import Path

import pytest

from agent.images.store.skopeo_images import SkopeoImages
from covey.errors import Unavailable
from covey.identity import create_request, new_key
from covey.identity.remote_certificates import sign_server
from covey.images.registry import resolve
from covey.model.images.reference import parse
from covey.model.images.registries import RegistrySettings
from devcluster.images.oci_layout import Image, text
from manager.api.registries.tag_digests import TagDigests
from tests.support.hosts.pki import HOUR_NS, Authority
from tests.support.images.registry import registry
from tests.support.processes.ports import free_port

pytestmark = pytest.mark.root


def image(name: str) -> Image:
    return Image(layers=((text("name", name),),), config={"Cmd": [name]})


def test_a_mirror_comes_first_and_the_registry_helps_out(tmp_path: Path) -> None:
    async def case(origin: str, mirror: str) -> None:
        settings = RegistrySettings(
            mirrors=((origin, f"127.0.0.1:{free_port()}"), (origin, f"{mirror}/copies"))
        )
        store = SkopeoImages(tmp_path / "images", tmp_path / "run", settings)
        assert (await store.ensure(f"{origin}/web:1")).config.cmd == ("mirrored",)
        assert (await store.ensure(f"{origin}/only:1")).config.cmd == ("original",)
        names = {name for each in (await store.list()).images for name in each.names}
        assert names == {f"{origin}/web:1", f"{origin}/only:1"}
        mirrored = await resolve(parse(f"{mirror}/copies/web:1"))
        assert await resolve(parse(f"{origin}/web:1"), registries=settings) == mirrored
        await store.close()

    with registry(tmp_path / "origin") as origin, registry(tmp_path / "mirror") as mirror:
        origin.push(image("original"), "web:1")
        origin.push(image("original"), "only:1")
        mirror.push(image("mirrored"), "copies/web:1")
        asyncio.run(case(origin.address, mirror.address))


def test_a_certificate_is_checked_with_the_ca_file_of_its_registry(tmp_path: Path) -> None:
    files = {name: tmp_path / f"{name}.pem" for name in ("key", "certificate", "ca", "other")}
    authority, key = Authority(), new_key()
    request = create_request(key)
    signed = sign_server(authority.root, request, ["127.0.0.1"], "c" * 25, time.time_ns(), HOUR_NS)
    for name, content in (
        ("key", key),
        ("certificate", signed),
        ("ca", authority.root.certificate_pem),
        ("other", Authority().root.certificate_pem),
    ):
        files[name].write_bytes(content)
    with registry(tmp_path / "registry", certificate=(files["certificate"], files["key"])) as server:
        server.push(image("safe"), "web:1")
        wanted = parse(f"{server.address}/web:1")

        def ask(ca: str) -> str:
            settings = RegistrySettings(ca_files=((server.address, str(tmp_path / ca)),))
            return asyncio.run(resolve(wanted, registries=settings)).digest

        async def head(settings: RegistrySettings) -> str:
            digests = TagDigests(settings)
            try:
                return await digests.get(wanted, None)
            finally:
                await digests.close()

        settings = RegistrySettings(ca_files=((server.address, str(files["ca"])),))
        assert ask("ca.pem") == asyncio.run(head(settings))
        for wrong in ("other.pem", "gone.pem", "key.pem"):
            assert not asyncio.run(
                head(RegistrySettings(ca_files=((server.address, str(tmp_path / wrong)),)))
            )
        with pytest.raises(Unavailable, match="cannot verify the certificate"):
            ask("other.pem")
        with pytest.raises(Unavailable, match=r"gone.pem cannot be read"):
            ask("gone.pem")
        with pytest.raises(Unavailable, match="has no certificate"):
            ask("key.pem")

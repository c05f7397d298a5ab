"""Archives of images: every form gives the same image, and a bad one a sentence."""

import asyncio
import bz2
import gzip
import json
import lzma
import os
import sys
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from covey import limits
from covey.errors import InvalidArgument, ResourceExhausted
from covey.images.archives.contents import Extent, TarContents
from covey.images.archives.reading import NamedImages, read_images
from covey.images.archives.spool import open_contents
from covey.images.archives.writing import archive_parts
from tests.support.images import image_archives as made
from tests.support.images.image_archives import Files, SampleImage, digest, new_docker, oci, old_docker, tar
from tests.support.planners.counted_lines import counted_lines

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

BASE, TOP = tar({"base": b"1"}), tar({"top": b"2"})
WEB = SampleImage([BASE, TOP, BASE], ["web:1", "registry.example.com/team/web:2"])
NAMELESS = SampleImage([BASE])
FORMATS = (old_docker, new_docker, oci)


@pytest.fixture(autouse=True)
def _spool(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))


def read(source: bytes | Path) -> list[NamedImages]:
    """The images of an archive, with the bytes of all their blobs."""

    async def pieces(data: bytes) -> AsyncIterator[bytes]:
        yield data[:3]
        yield data[3:]

    async def work() -> list[NamedImages]:
        async with AsyncExitStack() as stack:
            given = pieces(source) if isinstance(source, bytes) else source
            found = read_images(await open_contents(given, stack, lambda _: None))
            return [
                replace(
                    n,
                    variants=[
                        replace(v, blobs={k: whole(b) for k, b in v.blobs.items()}) for v in n.variants
                    ],
                )
                for n in found
            ]

    return asyncio.run(work())


def like_pzstd(data: bytes) -> bytes:
    """Several frames, each after one that is skipped."""
    return b"".join(
        b"\x50\x2a\x4d\x18\4\0\0\0size" + zstd.compress(each) for each in (data[:700], data[700:])
    )


def whole(blob: Extent | bytes) -> bytes:
    return blob if isinstance(blob, bytes) else b"".join(blob.pieces())


@pytest.mark.parametrize("form", FORMATS)
def test_each_format_has_all_names_and_blobs(form: Callable[..., Files]) -> None:
    found = read(tar(form(WEB, NAMELESS)))
    assert [each.name for each in found] == [*WEB.names, ""]
    for named, sample in zip(found, (WEB, WEB, NAMELESS), strict=True):
        (archived,) = named.variants
        image = archived.image
        assert (image.config.digest, len(image.layers)) == (sample.id, len(sample.layers))
        assert (image.labels, image.created_ns) == ({"made": "by a test"}, 1_767_323_045 * 10**9)
        blobs = [whole(archived.blobs[each.digest]) for each in image.blobs]
        assert [(digest(each), len(each)) for each in blobs] == [
            (b.digest, b.size_bytes) for b in image.blobs
        ]


def test_old_and_new_docker_give_the_same_digest() -> None:
    assert read(tar(old_docker(WEB))) == read(tar(new_docker(WEB)))


@pytest.mark.parametrize(
    "pack", [bytes, gzip.compress, bz2.compress, lzma.compress, zstd.compress, like_pzstd]
)
def test_files_streams_and_compression_change_nothing(pack: Callable[[bytes], bytes], tmp_path: Path) -> None:
    plain = tar({f"./{name}": data for name, data in new_docker(WEB).items()})
    (tmp_path / "file").write_bytes(pack(plain))
    assert read(tmp_path / "file") == read(pack(plain)) == read(tar(new_docker(WEB)))
    assert os.listdir(tmp_path) == ["file"]


def test_a_folder_is_read_like_its_archive(tmp_path: Path) -> None:
    assert read(folder_with(oci(WEB), tmp_path)) == read(tar(oci(WEB)))


def folder_with(files: Files, folder: Path) -> Path:
    for name, data in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        if isinstance(data, Path):
            (folder / name).symlink_to(data)
        else:
            (folder / name).write_bytes(data)
    return folder


@pytest.mark.parametrize("absolute", [False, True])
@pytest.mark.parametrize("linked", ["manifest.json", "layers", "layers/one"])
def test_no_link_leads_out_of_a_folder(linked: str, absolute: bool, tmp_path: Path) -> None:
    files = listed(Layers=["layers/one"]) | {"layers/one": gzip.compress(BASE)}
    outside = folder_with(files, tmp_path / "image-2") / linked
    target = outside if absolute else Path(os.path.relpath(outside, (tmp_path / "image" / linked).parent))
    inside = {name: data for name, data in files.items() if not name.startswith(linked)}
    with pytest.raises(InvalidArgument, match=r"is a link to .*image-2.*, which is outside of the folder"):
        read(folder_with(inside | {linked: target}, tmp_path / "image"))


def test_links_within_a_folder_and_to_it_are_followed(tmp_path: Path) -> None:
    files = listed(Layers=["a/layer"]) | {"a/layer": Path("../layer"), "layer": BASE}
    (tmp_path / "link").symlink_to(folder_with(files, tmp_path / "image"))
    assert read(tmp_path / "link") == read(tar(files))


def with_layer(form: str, data: bytes) -> Files:
    """An image that lists `BASE`, and has `data` as its layer."""
    if form == "docker":
        return listed(Layers=["x"]) | {"x": data}
    files: Files = {}
    config, layer = (
        made.put(files, NAMELESS.config, "config.v1+json"),
        made.put(files, data, f"layer.v1.{form}"),
    )
    manifest = made.encoded({"schemaVersion": 2, "config": config, "layers": [layer]})
    return made.with_index(files, [made.put(files, manifest, "manifest.v1+json")])


@pytest.mark.parametrize("pack", [gzip.compress, zstd.compress])
@pytest.mark.parametrize("form", ["docker", "tar", "tar+gzip"])
def test_a_compressed_layer_must_be_the_one_that_its_image_lists(
    form: str, pack: Callable[[bytes], bytes]
) -> None:
    assert len(read(tar(with_layer(form, pack(BASE))))) == 1
    with pytest.raises(InvalidArgument, match="is not the one that its image lists"):
        read(tar(with_layer(form, pack(TOP))))
    with pytest.raises(InvalidArgument, match=r"cannot be unpacked: .* ends in the middle"):
        read(tar(with_layer(form, pack(BASE)[:-2])))


def test_so_must_a_plain_one_that_is_said_to_be_compressed() -> None:
    with pytest.raises(InvalidArgument, match="is not the one that its image lists"):
        read(tar(with_layer("tar+gzip", TOP)))


def test_a_compressed_layer_of_the_old_format_has_its_own_digest() -> None:
    files = old_docker(NAMELESS)
    files[next(iter(files))] = packed = gzip.compress(BASE)
    archived = read(tar(files))[0].variants[0]
    (layer,) = json.loads(whole(archived.blobs[archived.image.id]))["layers"]
    assert (layer["digest"], layer["mediaType"][-8:]) == (digest(packed), "tar+gzip")


def test_an_index_gives_the_platforms_that_are_there() -> None:
    here, there, absent = (replace(WEB, architecture=each) for each in ("amd64", "arm64", "s390x"))
    (found,) = read(tar(made.several_platforms("docker.io/library/web:1", [here, there], [absent])))
    assert (found.name, [each.image.platform.architecture for each in found.variants]) == (
        "web:1",
        ["amd64", "arm64"],
    )


@pytest.mark.parametrize("name", ["latest", f"moby-dangling@{WEB.id}"])
def test_a_tag_or_a_digest_alone_is_no_name(name: str) -> None:
    assert [each.name for each in read(tar(oci(replace(WEB, names=[name]))))] == [""]


def test_what_is_written_is_read_again_with_the_same_digests() -> None:
    found = read(tar(oci(WEB, NAMELESS)))
    web, nameless = found[0].variants[0], found[2].variants[0]
    blobs = {**web.blobs, **nameless.blobs}
    parts = archive_parts([msgspec.structs.replace(web.image, names=tuple(WEB.names)), nameless.image])
    assert (
        read(b"".join(each if isinstance(each, bytes) else whole(blobs[each[1].digest]) for each in parts))
        == found
    )


def test_an_archive_that_is_cut_anywhere_is_refused() -> None:
    archive = tar(new_docker(NAMELESS))
    end = len(archive.rstrip(b"\0"))
    for size in (*range(0, end, 1024), 700, end - 1, end + 512):
        with pytest.raises(InvalidArgument, match=r"ends in the middle"):
            read(archive[:size])
    for pack in (gzip.compress, zstd.compress):
        with pytest.raises(InvalidArgument, match="ends in the middle"):
            read(pack(archive)[:-4])


def listed(**changed: object) -> Files:
    files = old_docker(NAMELESS)
    raw = files["manifest.json"]
    assert isinstance(raw, bytes)
    return files | {"manifest.json": made.encoded([json.loads(raw)[0] | changed])}


def blob(data: bytes) -> str:
    return f"blobs/sha256/{digest(data)[7:]}"


BAD = {
    "docker export": (
        tar({"bin/sh": b"", "etc/mtab": Path("/proc/mounts")}),
        "not an image archive.*docker export",
    ),
    "not a tar": (b"FROM scratch\n" * 100, "not a tar archive"),
    "zstd": (b"\x28\xb5\x2f\xfd" + b"\xff" * 600, "compressed archive is damaged"),
    "a small zip": (b"PK\x03\x04" + bytes(100), "a zip archive"),
    "compressed twice": (gzip.compress(gzip.compress(tar({"a": b""}))), "compressed twice"),
    "two joined": (tar(oci(WEB)) * 2, "several were joined"),
    "zeros": (bytes(2 << 20), "nothing but zeros"),
    "another manifest.json": (tar({"manifest.json": b'{"name":"app"}'}), "not describe an image"),
    "no images": (tar({"manifest.json": b"[]"}), "has no container image"),
    "an entry outside": (tar({"../x": b"", **oci(WEB)}), "'../x', which is outside"),
    "a layer outside": (tar(listed(Layers=["a/../../layer"])), "outside"),
    "an absolute layer": (tar(listed(Layers=["/layer"])), "outside"),
    "a link outside": (tar(listed(Layers=["x"]) | {"x": Path("../layer")}), "outside"),
    "links in a circle": (tar(listed(Layers=["x"]) | {"x": Path("x")}), "lacks x"),
    "too few layers": (tar(listed(Layers=[])), "0 layers, but its configuration lists 1"),
    "a bad name": (tar(listed(RepoTags=["Web:1"])), "not a valid repository"),
    "a lost layer": (tar({n: d for n, d in new_docker(WEB).items() if d != TOP}), f"lacks {blob(TOP)}"),
    "a short layer": (tar(new_docker(WEB) | {blob(TOP): TOP[:-1]}), "bytes instead of"),
    "a changed config": (tar(oci(WEB) | {blob(WEB.config): WEB.config.replace(b"test", b"pest")}), "damaged"),
    "a changed old config": (tar(listed() | {f"{NAMELESS.id[7:]}.json": WEB.config}), "damaged"),
    "a digest that is a path": (
        tar(made.with_index({}, [{"digest": "sha256:../x", "size": 1}])),
        "only sha256",
    ),
    "no platform is there": (tar(made.several_platforms("web:1", [], [WEB])), "incomplete"),
}


@pytest.mark.parametrize("case", BAD)
def test_a_bad_archive_is_refused_with_the_reason(case: str) -> None:
    archive, said = BAD[case]
    with pytest.raises(InvalidArgument, match=said):
        read(archive)


def test_the_copy_of_a_stream_leaves_room_on_its_disk(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "blob_disk_free_bytes", 1 << 60)
    with pytest.raises(ResourceExhausted, match="TMPDIR"):
        read(tar(oci(WEB)))


def test_too_many_files_are_named_as_the_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("covey.images.archives.contents._FILES_MAX", 3)
    with pytest.raises(InvalidArgument, match="more than 3 files"):
        read(tar(oci(WEB)))


@pytest.mark.parametrize("form", FORMATS)
def test_what_images_share_is_read_once(
    form: Callable[..., Files], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    layer, sizes, pread = tar({"noise": os.urandom(100_000)}), list[int](), os.pread
    files = form(SampleImage([layer], [f"web:{number}" for number in range(40)]))
    if form is old_docker:  # the layers that are read are the compressed ones
        files[next(iter(files))] = gzip.compress(layer)
    if isinstance(saved := files.get("manifest.json"), bytes):
        files["manifest.json"] = made.encoded(json.loads(saved) * 40)
    (tmp_path / "file").write_bytes(tar(files))
    monkeypatch.setattr(os, "pread", lambda fd, size, at: sizes.append(size) or pread(fd, size, at))
    with (tmp_path / "file").open("rb") as file:
        size = os.fstat(file.fileno()).st_size
        found = read_images(TarContents(Extent(file.fileno(), 0, size)))
    assert len(found) == 40
    assert sum(sizes) < 2 * size
    assert len({id(each.blobs[each.image.config.digest]) for named in found for each in named.variants}) == 1


def test_a_manifest_is_read_once_whatever_types_an_index_gives_it() -> None:
    def lines(count: int) -> int:
        files: Files = {}
        entry = made.put_image(files, SampleImage([BASE] * count))
        archive = tar(made.with_index(files, [entry | {"mediaType": f"type{n}"} for n in range(count)]))
        with tempfile.TemporaryFile(buffering=0) as file, counted_lines() as counted:
            read_images(TarContents(Extent(file.fileno(), 0, file.write(archive))))
        return counted.lines

    assert lines(100) < 5 * lines(25)

"""Archives of images, as `covey image load` and `docker load` read them.

An input is an archive after `T`. Else it has files, `NAME FIELD DATA`, with `NEXT` between them. A file without a name is
a blob, and one whose data begin with `>` is a link. In later files, `@0` stands for the digest of the first one, and `#0`
for its size.
"""

import gzip
import hashlib
import json
import re
import tempfile
from collections.abc import Iterator

from covey.errors import InvalidArgument, ResourceExhausted
from covey.images.archives import documents
from covey.images.archives.contents import Extent, TarContents
from covey.images.archives.reading import read_images
from tests.fuzz.archives import FIELD, NEXT, expands_much, member, with_checksums
from tests.fuzz.campaign import fuzz
from tests.fuzz.target import Target

REFERENCE = re.compile(rb"([@#])([0-9])")


def built(script: bytes) -> bytes:
    facts, members = dict[bytes, bytes](), list[bytes]()
    for number, file in enumerate(script.split(NEXT)):
        name, _, data = REFERENCE.sub(lambda found: facts.get(found[0], found[0]), file).partition(FIELD)
        digest = hashlib.sha256(data).hexdigest().encode()
        facts[b"@%d" % number], facts[b"#%d" % number] = digest, b"%d" % len(data)
        if data.startswith(b">"):
            members.append(member(b"2", name, data[1:], b""))
        elif not expands_much(data):
            members.append(member(b"0", name or b"blobs/sha256/" + digest, b"", data))
    return b"".join(members) + bytes(1024)


def parse(data: bytes) -> None:
    archive = with_checksums(data[1:]) if data.startswith(b"T") else built(data)
    with tempfile.TemporaryFile(buffering=0) as file:
        file.write(archive)
        found = read_images(TarContents(Extent(file.fileno(), 0, len(archive))))
    for each in {id(each): each for named in found for each in named.variants}.values():
        for blob in (each.image.manifest, each.image.config):
            assert documents.digest_of(each.blobs[blob.digest]) == blob.digest
        for blob in each.image.layers:
            stored = each.blobs[blob.digest]
            assert isinstance(stored, bytes) or 0 <= stored.offset <= len(archive) - stored.size


def descriptor(number: int, kind: str, **more: object) -> dict[str, object]:
    return {"mediaType": kind, "digest": f"sha256:@{number}", "size": f"#{number}", **more}


def script(*files: tuple[str, object]) -> bytes:
    def encoded(data: object) -> bytes:
        return data if isinstance(data, bytes) else re.sub(r'"(#\d)"', r"\1", json.dumps(data)).encode()

    return NEXT.join(name.encode() + FIELD + encoded(data) for name, data in files)


def seeds() -> Iterator[bytes]:
    config = {
        "os": "linux",
        "architecture": "amd64",
        "created": "2024-01-02T03:04:05.678Z",
        "config": {"Labels": {"a": "b"}},
        "rootfs": {"diff_ids": ["sha256:@0"]},
    }
    blobs = (("", b"layer"), ("", gzip.compress(b"layer", mtime=0)), ("", config))
    for layer in (0, 1):
        layers = [descriptor(layer, documents.OCI_LAYER)]
        manifest = {"schemaVersion": 2, "config": descriptor(2, documents.OCI_CONFIG), "layers": layers}
        index = {"manifests": [descriptor(3, documents.OCI_MANIFEST), descriptor(9, "", size=1)]}
        names = {documents.FULL_NAME: "example.com/a/b:1", documents.REFERENCE_NAME: "1"}
        saved = [{"Config": "blobs/sha256/@2", "RepoTags": ["web:1", "a:2"], "Layers": ["l/layer.tar"]}]
        old = (("l/layer.tar", b">../blobs/sha256/@%d" % layer), ("manifest.json", saved))
        top = {"manifests": [descriptor(3, documents.OCI_MANIFEST, annotations=names)]}
        index["manifests"][1]["digest"] = "sha256:" + "0" * 64
        nested = {"manifests": [descriptor(4, documents.OCI_INDEX)]}
        yield script(*blobs, *old)
        yield script(*blobs, ("", manifest), ("index.json", top), *old)
        yield script(*blobs, ("", manifest), ("", index), ("index.json", nested))
        yield b"T" + built(script(*blobs, *old))


WORDS = (NEXT, FIELD, b"null", b"../", b"@1", b"#1", b"-1", b"\\u0000", b"unknown", b"[]", b"{}", b"@sha256:")
TARGET = Target(parse, (InvalidArgument, ResourceExhausted), seeds, WORDS)


def test_image_archives() -> None:
    fuzz("image_archives")

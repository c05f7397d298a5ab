"""Makes archives from the fuzzer's bytes, with the checksums and sizes that it would never guess."""

from contextlib import suppress

from covey.archives.compression import Decompression
from covey.errors import Refused

NEXT, FIELD = b"\xfe", b"\xfd\xfd"
_EXPANSION_MAX = 2_000_000


def built(script: bytes) -> bytes:
    """Return an archive with an entry for each `KIND NAME FIELD TARGET FIELD DATA`, with `NEXT` between them."""
    blocks = list[bytes]()
    for entry in script.split(NEXT):
        name, target, data, *_ = *entry[1:].split(FIELD, 2), b"", b""
        if len(name) > 100:
            blocks.append(member(b"L", b"long", b"", name))
        blocks.append(member(entry[:1] or b"0", name, target, data))
    return b"".join(blocks) + bytes(1024)


def member(kind: bytes, name: bytes, target: bytes, data: bytes) -> bytes:
    numbers = b"0000755\0" + b"0000000\0" * 2 + b"%011o\0" % len(data) + b"00000000001\0" + b" " * 8
    block = name[:100].ljust(100, b"\0") + numbers + kind + target[:100].ljust(100, b"\0") + b"ustar\x0000"
    return _with_checksum(block.ljust(512, b"\0")) + data + bytes(-len(data) % 512)


def with_checksums(archive: bytes) -> bytes:
    blocks = (archive[at : at + 512] for at in range(0, len(archive), 512))
    return b"".join(_with_checksum(each) if each[257:262] == b"ustar" else each for each in blocks)


def _with_checksum(block: bytes) -> bytes:
    return block[:148] + b"%06o\0 " % (sum(block) - sum(block[148:156]) + 8 * 32) + block[156:]


def expands_much(data: bytes) -> bool:
    """Whether compressed data stand for far more. That takes long by right, so the targets leave them out."""
    size = 0
    with suppress(Refused):
        for piece in Decompression().pieces(data):
            if (size := size + len(piece)) > _EXPANSION_MAX + 100 * len(data):
                return True
    return False

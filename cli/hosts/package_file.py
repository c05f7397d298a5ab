"""Reads a Debian package of Covey (deb(5)). The machine that runs the command need not have dpkg."""

import hashlib
import io
import re
import tarfile
import time
from collections.abc import Sequence
from dataclasses import dataclass
from email.parser import HeaderParser
from pathlib import Path
from typing import BinaryIO

from covey.archives.compression import Decompression
from covey.errors import InvalidArgument

_MAGIC = b"!<arch>\n"
_HEADER_BYTES = 60
_CONTROL_BYTES_MAX = 16 * 1024 * 1024
# As deploy/deb/build.sh writes it: 0.4.0~dev0-20260131.120000.g1234abc+debian13
_VERSION = re.compile(
    r"(?P<release>[0-9][0-9a-z.~]*)-[0-9.]+?(\.(?P<commit>g[0-9a-f]+))?\+(?P<system>[a-z0-9.]+)"
)


@dataclass(frozen=True, slots=True)
class PackageVersion:
    """`version` is the one that dpkg compares, and `covey_version` the one that the package's nodes report."""

    version: str
    covey_version: str


@dataclass(frozen=True, slots=True)
class PackageFile(PackageVersion):
    """A package on this machine."""

    path: Path
    digest: str
    system: str
    architecture: str
    depends: str


def read_package(text: str) -> PackageFile:
    """Read the file at a path. Raises `InvalidArgument` if it is no whole package of Covey."""
    path = Path(text)
    try:
        with path.open("rb") as file:
            fields = HeaderParser().parsestr(_control(file))
            file.seek(0)
            digest = hashlib.file_digest(file, "sha256").hexdigest()
    except (ValueError, KeyError, EOFError, tarfile.TarError, InvalidArgument) as error:
        raise InvalidArgument(
            f"{path} is not a complete Debian package ({error}); copy it again, or build one with `make deb`"
        ) from error
    except OSError as error:
        raise InvalidArgument(f"cannot read {path}: {error.strerror or error}") from error
    version = _VERSION.fullmatch(fields.get("Version", ""))
    if fields["Package"] != "covey" or version is None:
        raise InvalidArgument(
            f"{path} is {fields['Package']} {fields['Version']}, not a package that `make deb` has built"
        )
    release = version["release"].replace("~dev", ".dev").replace("~", "")
    reported = f"{release}+{version['commit']}" if version["commit"] else release
    depends = " ".join(fields.get("Depends", "").split())
    return PackageFile(
        version[0], reported, path, digest, version["system"], fields.get("Architecture", ""), depends
    )


def version_for(covey_version: str, time_s: int, system: str) -> PackageVersion:
    """Return the version that `build.sh` gives the package of a source of that time, on a system such as `debian13`."""
    release, _, commit = covey_version.partition("+")
    release = re.sub(r"\.?(a|b|rc|dev)", r"~\1", release, count=1)
    moment = time.strftime("%Y%m%d.%H%M%S", time.gmtime(time_s))
    return PackageVersion(f"{release}-{moment}{commit and f'.{commit}'}+{system}", covey_version)


def common_version(packages: Sequence[PackageFile]) -> str:
    """Return the version of Covey in packages for several systems. Raises `InvalidArgument` if they differ."""
    if len({each.covey_version for each in packages}) > 1:
        versions = ", ".join(f"{each.path} has {each.covey_version}" for each in packages)
        raise InvalidArgument(
            f"the packages must have one version of Covey, but {versions}; name only one version"
        )
    return packages[0].covey_version


def is_newer(version: str, than: str) -> bool:
    """Tell whether a version of Covey is known to be the newer one. Commits between two releases have no order."""

    def rank(text: str) -> tuple[list[int], bool]:
        release, dev, _ = text.partition(".dev")
        return [int(each) for each in release.split(".") if each.isdecimal()], not dev

    return rank(version) > rank(than)


def _control(file: BinaryIO) -> str:
    """Return the control file, after checking that all members of the archive are complete."""
    if file.read(len(_MAGIC)) != _MAGIC:
        raise ValueError("wrong file signature")
    end, offset = file.seek(0, io.SEEK_END), len(_MAGIC)
    members = dict[bytes, tuple[int, int]]()
    while offset + _HEADER_BYTES <= end:
        file.seek(offset)
        header = file.read(_HEADER_BYTES)
        start, size = offset + _HEADER_BYTES, abs(int(header[48:58]))
        members[header.partition(b".")[0]] = start, size
        offset = start + size + size % 2
    if offset != end or not {b"control", b"data"} <= members.keys():
        raise ValueError("the file is truncated")
    start, size = members[b"control"]
    file.seek(start)
    pieces = Decompression().pieces(file.read(min(size, _CONTROL_BYTES_MAX)))
    with tarfile.open(fileobj=io.BytesIO(b"".join(pieces)), mode="r:") as archive:
        for member in archive:
            if member.name == "./control" and (control := archive.extractfile(member)):
                return control.read(_CONTROL_BYTES_MAX).decode()
    raise ValueError("it has no control file")

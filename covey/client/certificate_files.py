"""The three files with which a person operates a cluster from another machine, named as Docker names them.

Docker's clients look for them in DOCKER_CERT_PATH, and `covey` in COVEY_CERT_PATH.
"""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from covey.errors import AlreadyExists, FailedPrecondition, InvalidArgument, Unauthenticated
from covey.identity.certificates import check_pair, validity_of
from covey.identity.remote_certificates import NEW_CERTIFICATE, read_operator
from covey.identity.validity import invalidity
from covey.io import files

VARIABLE = "COVEY_CERT_PATH"
_DEFAULT = "~/.covey"
_ROOT, _CERTIFICATE, _KEY = "ca.pem", "cert.pem", "key.pem"
_PUBLIC_FILE = 0o644


@dataclass(frozen=True, slots=True)
class CertificateFiles:
    """The cluster's root certificate, and a person's certificate with its key."""

    root_pem: bytes
    certificate_pem: bytes
    key_pem: bytes

    def __repr__(self) -> str:
        """Describe the files without the key."""
        return "CertificateFiles(...)"

    def problem(self, now_ns: int) -> str:
        """Say why the certificate cannot be used at `now_ns`, with the remedy; empty if it can."""
        why = invalidity(*validity_of(self.certificate_pem), now_ns)
        remedy = f"Get another one with {NEW_CERTIFICATE}"
        return why and f"the client certificate {why}. {remedy}"


def load() -> CertificateFiles:
    """Read the files of the user. Raises an error with the remedy if they are missing, expired or do not fit."""
    directory = Path(os.environ.get(VARIABLE) or _DEFAULT).expanduser()
    try:
        found = CertificateFiles(*((directory / name).read_bytes() for name in (_ROOT, _CERTIFICATE, _KEY)))
    except OSError as error:
        raise FailedPrecondition(
            f"cannot read the client certificate: {error.filename}: {error.strerror}; set {VARIABLE} to the directory "
            "that `covey cluster client-certificate NAME` made"
        ) from error
    try:
        check_pair(found.root_pem, found.key_pem, found.certificate_pem)
    except InvalidArgument as error:
        raise InvalidArgument(f"{directory}: {error}") from error
    content = read_operator(found.certificate_pem)
    if content is None:
        raise InvalidArgument(f"{directory / _CERTIFICATE} is not a client certificate of Covey")
    if time.time_ns() >= content.not_after_ns:
        raise Unauthenticated(f"{directory / _CERTIFICATE}: {found.problem(time.time_ns())}")
    return found


@contextmanager
def reserve(directory: Path) -> Iterator[Path]:
    """Create the directory for new files. If the block fails, what it wrote is removed. Nothing is ever replaced."""
    existing = [name for name in (_ROOT, _CERTIFICATE, _KEY) if (directory / name).exists()]
    if existing:
        raise AlreadyExists(f"{directory / existing[0]} exists; choose another directory with --directory")
    made = not directory.exists()
    try:
        if made:
            directory.mkdir(files.PRIVATE_DIRECTORY)
        yield directory
    except BaseException:
        for name in (_ROOT, _CERTIFICATE, _KEY):
            (directory / name).unlink(missing_ok=True)
        if made and directory.exists():
            directory.rmdir()
        raise


def save(directory: Path, written: CertificateFiles) -> None:
    """Write the files into a reserved directory. Only their owner can read the key."""
    files.write_atomic(directory / _KEY, written.key_pem)
    files.write_atomic(directory / _CERTIFICATE, written.certificate_pem, _PUBLIC_FILE)
    files.write_atomic(directory / _ROOT, written.root_pem, _PUBLIC_FILE)

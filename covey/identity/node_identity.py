"""A node's identity on disk: `STATE/identity/{key.pem,root.pem,certificate.pem}`, readable only by root.

With autolock, the key is encrypted (`covey.io.host_key`), and there is the file `lock`.
"""

from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from typing import Self

from covey.errors import Corrupt, FailedPrecondition, InvalidArgument, Unauthenticated
from covey.io import files, host_key

from .certificates import Identity, check_pair, new_key, read_certificate
from .validity import invalidity, renewal_remedy

_KEY = "key.pem"
_ROOT = "root.pem"
_CERTIFICATE = "certificate.pem"
_LOCK = "lock"


@dataclass(frozen=True, slots=True)
class NodeIdentity:
    """What a node needs to identify itself and to verify others. It contains the key, so it is never logged.

    During a rotation, `root_pem` has several certificates.
    """

    identity: Identity
    not_before_ns: int
    not_after_ns: int
    key_pem: bytes
    certificate_pem: bytes
    root_pem: bytes

    def __repr__(self) -> str:
        """Describe the identity without its key."""
        return f"NodeIdentity({self.identity})"

    def problem(self, now_ns: int) -> str:
        """Say why the certificate cannot be used at `now_ns`, with the remedy; empty if it can."""
        why = invalidity(self.not_before_ns, self.not_after_ns, now_ns)
        return why and f"the certificate of this node {why}. {renewal_remedy(self.identity.role)}"

    @classmethod
    def of(cls, key_pem: bytes, certificate_pem: bytes, root_pem: bytes) -> Self:
        """Build an identity. Raises `InvalidArgument` or `Unauthenticated` if the parts do not match."""
        check_pair(root_pem, key_pem, certificate_pem)
        peer = read_certificate(certificate_pem)
        return cls(peer.identity, peer.not_before_ns, peer.not_after_ns, key_pem, certificate_pem, root_pem)


_checked = lru_cache(maxsize=1)(NodeIdentity.of)  # managers load it for each request that they pass on


def key_path(directory: Path) -> Path:
    """Return the file with the node's key."""
    return directory / _KEY


def lock_path(directory: Path) -> Path:
    """Return the file with the wrapped host key."""
    return directory / _LOCK


def load_without_key(directory: Path) -> NodeIdentity | None:
    """Read who this node is, as `load` does. This works on a locked manager, but the result cannot connect."""
    if not (directory / _CERTIFICATE).exists():
        return None
    certificate_pem = (directory / _CERTIFICATE).read_bytes()
    try:
        peer = read_certificate(certificate_pem)
    except Unauthenticated as error:
        raise _damaged(directory, error) from error
    return NodeIdentity(peer.identity, peer.not_before_ns, peer.not_after_ns, b"", certificate_pem, b"")


def _damaged(directory: Path, why: object) -> Corrupt:
    return Corrupt(
        f"{directory}: {why}; restore it from a backup, or run `covey leave --force` and join again"
    )


def load(directory: Path) -> NodeIdentity | None:
    """Read the identity in `directory`, or return None if this host is not in a cluster.

    Raises `Corrupt` with the directory if there is a certificate, but another file is missing, and
    `FailedPrecondition` on a locked manager.
    """
    if not (directory / _CERTIFICATE).exists():
        return None
    try:
        parts = (host_key.read(directory / name) for name in (_KEY, _CERTIFICATE, _ROOT))
        return _checked(*parts)
    except (InvalidArgument, Unauthenticated, FileNotFoundError) as error:
        raise _damaged(directory, error) from error
    except FailedPrecondition as error:
        if not lock_path(directory).exists():
            raise _damaged(directory, f"{_KEY} is encrypted, but the file {_LOCK} is missing") from error
        raise


def load_or_create_key(directory: Path) -> bytes:
    """Return the host's key. The first call creates and saves it, so that an interrupted join continues with the
    same key.
    """
    files.make_private_directory(directory)
    try:
        return host_key.read(directory / _KEY)
    except FileNotFoundError:
        made = new_key()
        host_key.write(directory / _KEY, made)
        return made


def save(directory: Path, identity: NodeIdentity) -> None:
    """Write all three files. The certificate comes after the others, because it makes the host a member."""
    files.make_private_directory(directory)
    files.remove_leftovers(directory)
    host_key.write(directory / _KEY, identity.key_pem)
    # The files must fit together at every moment, also if the roots have changed while this node was away.
    roots = directory / _ROOT
    before = roots.read_bytes() if (directory / _CERTIFICATE).exists() and roots.exists() else b""
    dropped = b"" if before in identity.root_pem else before
    files.write_atomic(roots, identity.root_pem + dropped)
    save_certificate(directory, identity)
    if dropped:
        files.write_atomic(roots, identity.root_pem)


def save_certificate(directory: Path, identity: NodeIdentity) -> None:
    """Replace only the certificate, by one for the same key from a root that the node trusts already."""
    files.write_atomic(directory / _CERTIFICATE, identity.certificate_pem)


def delete(directory: Path) -> None:
    """Delete the identity. The certificate goes first, so that an incomplete identity is never taken for a
    complete one.
    """
    for name in (_CERTIFICATE, _ROOT, _KEY, _LOCK):
        files.remove(directory / name)
    host_key.forget()
    _checked.cache_clear()  # no copy of the key stays in memory

"""How managers access an etcd cluster with the cluster state: `STATE/manager/store.msgpack`, readable only by
root.

`covey init --store` writes the file on the first manager. Every other manager gets it from one that has it,
over mTLS. It contains the credentials for etcd, and the key that encrypts everything in etcd, which etcd never
gets. Without this file, the managers store the state themselves, with Raft.
"""

import ipaddress
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

import msgspec

from covey import limits
from covey.errors import Corrupt, InvalidArgument
from covey.io import files, host_key, text_files
from covey.model.address import join_host_port
from covey.model.objects import Part

ETCD_PORT = 2379
_SCHEME = "etcd://"


class Credential(Part, frozen=True):
    """A file's contents as they were at init; the file itself counts for more, where it can be read.

    So a certificate that was renewed in its place is used from the next connection on.
    """

    path: str = ""
    contents: bytes = b""

    def read(self) -> bytes:
        """Return the current content of the file, or the content that was sent, as UTF-8 where it is text."""
        data = self.contents
        if self.path:
            with suppress(OSError):  # this manager got the content from another one
                data = Path(self.path).read_bytes()
        data = text_files.stored_as_utf8(data)
        try:
            return text_files.decode_text(data, self.path).encode()
        except InvalidArgument:
            return data  # certificates may have comments in any encoding

    def __repr__(self) -> str:
        return f"Credential({self.path!r})"


class StoreAccess(Part, frozen=True):
    """An etcd cluster, and what it takes to use it. Its repr tells no secret."""

    format: int = 1
    endpoints: tuple[str, ...] = ()
    prefix: str = "/covey"
    ca: Credential | None = None
    certificate: Credential | None = None
    key: Credential | None = None
    username: str = ""
    password: Credential | None = None
    data_key: bytes = b""

    def __repr__(self) -> str:
        return f"StoreAccess({_SCHEME}{','.join(self.endpoints)})"


def parse_url(text: str) -> tuple[str, ...]:
    """Parse `etcd://HOST[:PORT][,HOST[:PORT]...]` and return a list of host:port."""
    if not text.startswith(_SCHEME):
        raise InvalidArgument(
            f"--store {text!r} is not an etcd cluster; write etcd://HOST:2379[,HOST:2379...]"
        )
    hosts = text.removeprefix(_SCHEME).rstrip("/").split(",")
    if len(hosts) > limits.store_endpoints_max:
        raise InvalidArgument(
            f"--store lists {len(hosts)} hosts; the maximum is {limits.store_endpoints_max}"
        )
    endpoints = []
    for host in hosts:
        if not host or any(char in host for char in "/@?# "):
            raise InvalidArgument(
                f"--store {text!r}: {host!r} is not HOST[:PORT]; for user and password, use --store-user and "
                "--store-password-file"
            )
        endpoints.append(_endpoint(host, text))
    return tuple(dict.fromkeys(endpoints))


def _endpoint(host: str, text: str) -> str:
    try:
        found = urlsplit(f"//{host}")
        name, port = found.hostname or "", found.port or ETCD_PORT
    except ValueError as error:
        raise InvalidArgument(f"--store {text!r}: {host!r}: {error}") from None
    if not name:
        raise InvalidArgument(f"--store {text!r}: {host!r} has no host")
    return join_host_port(name, port)


def check(access: StoreAccess) -> StoreAccess:
    """Refuse conflicting settings, and those that would send a password unencrypted."""
    if (access.certificate is None) != (access.key is None):
        raise InvalidArgument("use --store-cert and --store-key together")
    if access.certificate is not None and access.ca is None:
        raise InvalidArgument(
            "--store-cert needs --store-ca: without it the connection to etcd is not encrypted"
        )
    if bool(access.username) != (access.password is not None):
        raise InvalidArgument("use --store-user and --store-password-file together")
    if access.password is not None:
        text_files.decode_text(access.password.contents, f"--store-password-file {access.password.path}")
    if access.password is not None and access.ca is None and not all(map(_is_local, access.endpoints)):
        raise InvalidArgument(
            "--store-user needs --store-ca: without it the password would be sent unencrypted"
        )
    return access


def credential(path: str, option: str) -> Credential | None:
    """Read the file that an option names."""
    if not path:
        return None
    if not path.startswith("/"):
        raise InvalidArgument(f"{option} {path!r} is not an absolute path")
    try:
        with Path(path).open("rb") as file:
            contents = file.read(limits.store_credential_bytes_max + 1)
    except OSError as error:
        raise InvalidArgument(f"{option} {path} cannot be read: {error.strerror}") from None
    if not contents or len(contents) > limits.store_credential_bytes_max:
        raise InvalidArgument(
            f"{option} {path} has {len(contents)} bytes or more, so it is not the right file"
        )
    text_files.decode_text(contents, f"{option} {path}", "replace")
    return Credential(path, contents)


def _is_local(endpoint: str) -> bool:
    host = endpoint.rpartition(":")[0].strip("[]")
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def path_in(state_dir: Path) -> Path:
    """Return the path of the file."""
    return state_dir / "manager" / "store.msgpack"


def encode(access: StoreAccess) -> bytes:
    """Encode the content of the file."""
    return msgspec.msgpack.encode(access)


def decode(data: bytes, source: str) -> StoreAccess:
    """Decode the content of the file. Raises `Corrupt` with its source if it is invalid."""
    try:
        access = msgspec.msgpack.decode(data, type=StoreAccess)
    except msgspec.DecodeError as error:
        raise Corrupt(f"{source}: cannot read the connection settings for etcd ({error})") from error
    if access.format != 1:
        raise Corrupt(
            f"{source}: format {access.format} is not supported by this version; run the version that wrote it"
        )
    return access


def load(state_dir: Path) -> StoreAccess | None:
    """Read the file, or return None if it is missing. Raises `Corrupt` with its name if it is invalid."""
    path = path_in(state_dir)
    try:
        data = host_key.read(path)
    except FileNotFoundError:
        return None
    return decode(data, f"{path} (copy it from another manager, or `covey leave --force` and join again)")


def save(state_dir: Path, access: StoreAccess) -> None:
    """Write the file durably. Only root can read it."""
    path = path_in(state_dir)
    files.make_private_directory(path.parent)
    host_key.write(path, encode(access))

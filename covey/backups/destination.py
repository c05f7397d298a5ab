"""Reads the secret that names the destination of backups. Pure. No error quotes a value: any may be a credential.

The secret has lines `NAME=VALUE` with restic's variables. Blocks of PEM may stand between them: a private key for SFTP,
and the certificate of a CA for HTTPS.
"""

import re
from urllib.parse import quote

from msgspec import Struct
from msgspec.structs import replace

from covey.errors import InvalidArgument

_S3_KEYS = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
_PASSED_ON = (*_S3_KEYS, "AWS_SESSION_TOKEN", "AWS_DEFAULT_REGION", "NO_PROXY")  # to restic, unchanged
_NAMES = (
    "RESTIC_REPOSITORY",
    "RESTIC_PASSWORD",
    *_PASSED_ON,
    "RESTIC_REST_USERNAME",
    "RESTIC_REST_PASSWORD",
    "SSH_KNOWN_HOSTS",
)
_PEM = re.compile(r"^-----BEGIN ([A-Z ]+)-----\n.*?\n-----END \1-----$", re.DOTALL | re.MULTILINE)
_LINE = re.compile(r"(?:export\s+)?([A-Z][A-Z0-9_]*)\s*=\s*(.*)")
_PASSWORD_LINE = re.compile(r"^[ \t]*(?:export\s+)?RESTIC_PASSWORD[ \t]*=.*$", re.MULTILINE)
_LOGIN = re.compile(r"(?<=://)([^/@:]*):([^/]*)@")
_SFTP_URL = re.compile(r"sftp://(\w[\w.-]*)@(\w[\w.-]*|\[[0-9a-fA-F:]+\])(?::(\d+))?/.+")
_SFTP_SHORT = re.compile(r"sftp:(\w[\w.-]*)@(\w[\w.-]*)():.+")
_FORMS = (
    "s3:https://HOST/BUCKET, sftp:USER@HOST:/PATH, rest:https://HOST/ or a path that all nodes have mounted"
)


class Repository(Struct, frozen=True):
    """All that restic needs to open a repository.

    The destination is a `Repository` too. Its `address` is the parent directory of the real repositories (see `below`).
    """

    address: str = ""
    password: str = ""
    env: dict[str, str] = {}
    ca_pem: str = ""
    ssh_key: str = ""
    known_hosts: str = ""

    def __repr__(self) -> str:
        """Leave out the credentials."""
        return f"Repository({self.shown!r})"

    @property
    def shown(self) -> str:
        """The address without a login."""
        return _LOGIN.sub("", self.address)

    def below(self, name: str, password: str = "") -> "Repository":
        """Return the repository `name` of this destination. Without a `password`, the owner's password opens it."""
        return replace(self, address=f"{self.address}/{name}", password=password or self.password)

    def redacted(self, text: str) -> str:
        """Return what restic wrote without the credentials."""
        text = _LOGIN.sub("", text)
        # The first three variables are S3's two keys and its session token.
        for secret in (self.password, *(self.env.get(name, "") for name in _PASSED_ON[:3])):
            if secret:
                # Only whole words are replaced. A short secret also occurs inside ordinary words, and the gaps in those
                # would reveal it.
                text = re.sub(rf"(?<![\w/]){re.escape(secret)}(?![\w/])", "***", text)
        return text


def sftp_server(address: str) -> tuple[str, str, str] | None:
    """Return the user, host and port of an address for SFTP; None for any other."""
    found = _SFTP_URL.fullmatch(address) or _SFTP_SHORT.fullmatch(address)
    return None if found is None else (found[1], found[2].strip("[]"), found[3] or "22")


def read_destination(data: bytes) -> Repository:
    """Read the data of a secret. Raises `InvalidArgument`."""
    text = _text(data)
    blocks = [(found[1], found[0] + "\n") for found in _PEM.finditer(text)]
    # Blank lines replace the PEM blocks, so that errors have the right line numbers.
    values = _values(_PEM.sub(lambda found: "\n" * found[0].count("\n"), text))
    _require(values, ("RESTIC_REPOSITORY", "RESTIC_PASSWORD"), "")
    destination = Repository(
        address=_with_login(values["RESTIC_REPOSITORY"].rstrip("/"), values),
        password=values["RESTIC_PASSWORD"],
        env={name: values[name] for name in _PASSED_ON if name in values},
        ca_pem="".join(block for kind, block in blocks if kind == "CERTIFICATE"),
        ssh_key=next((block for kind, block in blocks if kind.endswith("PRIVATE KEY")), ""),
        known_hosts=values.get("SSH_KNOWN_HOSTS", ""),
    )
    _check_storage(destination, values)
    return destination


def with_password(data: bytes, password: str) -> bytes:
    """Return the data of a secret with a new password. Raises `InvalidArgument` if that cannot be written as a line."""
    if not password or not password.isprintable() or password != password.strip():
        raise InvalidArgument("the new password must be one line, not empty, and without spaces at its ends")
    return _PASSWORD_LINE.sub(lambda _: f"RESTIC_PASSWORD='{password}'", _text(data)).encode()


def _text(data: bytes) -> str:
    try:
        text = data.decode("utf-8-sig").replace("\r\n", "\n")
    except UnicodeDecodeError:
        text = "\0"
    if "\0" in text:
        raise InvalidArgument("it is not text; write lines like RESTIC_REPOSITORY=ADDRESS, in UTF-8")
    return text


def _values(text: str) -> dict[str, str]:
    values = dict[str, str]()
    for number, line in enumerate(map(str.strip, text.split("\n")), 1):
        if not line or line.startswith("#"):
            continue
        if (found := _LINE.fullmatch(line)) is None or found[1] not in _NAMES:
            raise InvalidArgument(
                f"line {number} is not NAME=VALUE with one of these names: {', '.join(_NAMES)}"
            )
        name, value = found[1], found[2]
        if len(value) > 1 and value[0] == value[-1] and value[0] in "'\"":
            value = value[1:-1]
        if name == "SSH_KNOWN_HOSTS":
            values[name] = f"{values.get(name, '')}{value}\n"
        elif name in values:
            raise InvalidArgument(f"it has {name} twice; keep one")
        else:
            values[name] = value
    return values


def _require(values: dict[str, str], names: tuple[str, ...], why: str) -> None:
    for name in names:
        if not values.get(name, "").strip():
            raise InvalidArgument(f"it has no {name}{why}; add a line {name}=VALUE")


def _with_login(address: str, values: dict[str, str]) -> str:
    """Put the login of a REST server into its address, where older versions of restic expect it."""
    if not address.startswith("rest:") or "RESTIC_REST_USERNAME" not in values or _LOGIN.search(address):
        return address
    user, password = (
        quote(values.get(f"RESTIC_REST_{name}", ""), safe="") for name in ("USERNAME", "PASSWORD")
    )
    return address.replace("://", f"://{user}:{password}@", 1)


def _check_storage(destination: Repository, values: dict[str, str]) -> None:
    """Check that the address has a known form, and that the secret has the credentials which that storage needs."""
    address = destination.address
    if "@" in _LOGIN.sub("", address) and address.startswith(("rest:", "s3:")):
        raise InvalidArgument(
            "the login in RESTIC_REPOSITORY cannot be read; give it as RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD"
        )
    if re.fullmatch(r"s3:(https?://)?[^/\s]+(?<!:)/[^/\s]\S*", address):
        _require(values, _S3_KEYS, ", which S3 needs")  # without them restic would use the role of each host
    elif sftp_server(address) is not None:
        _require(
            values, ("SSH_KNOWN_HOSTS",), ", by which the server is recognized (`ssh-keyscan HOST` prints it)"
        )
        if not destination.ssh_key:
            raise InvalidArgument(
                "it has no private key, which SFTP needs; append the file of one without a passphrase"
            )
    elif not re.fullmatch(r"rest:https?://\S+|/.+", address):
        raise InvalidArgument(f"RESTIC_REPOSITORY is not a supported address; use {_FORMS}")

"""The logins for registries that Docker's clients send: along with requests (`X-Registry-Auth`), and to `POST /auth`."""

import base64
import binascii
from contextlib import suppress

import msgspec
from msgspec import Struct

from covey.errors import InvalidArgument
from covey.model.images import reference
from covey.model.specs import OAUTH_USER, RegistryAuth

from .decode import decode


class DockerAuth(Struct, frozen=True, rename="lower"):
    """A login. `Auth` is `USER:PASSWORD` in base64, and `IdentityToken` stands for both."""

    Username: str = ""
    Password: str = ""
    Auth: str = ""
    ServerAddress: str = ""
    IdentityToken: str = ""

    def __repr__(self) -> str:
        """Leave out the password, because objects are printed in errors and logs."""
        return f"DockerAuth({self.Username!r}, {self.ServerAddress!r})"

    @property
    def registry(self) -> str:
        """The registry that it is for, `HOST` or `HOST:PORT`. Without an address, it is Docker Hub."""
        if not self.ServerAddress:
            return reference.DOCKER_HUB
        registry = reference.login_scope(self.ServerAddress).partition("/")[0]
        try:
            if reference.parse(f"{registry}/image").registry == registry:
                return registry
        except InvalidArgument:
            pass
        raise InvalidArgument(
            f"server address {self.ServerAddress!r} is not a registry; write it like registry.example.com:5000"
        )

    @property
    def credentials(self) -> RegistryAuth | None:
        """The login as specs have it, or None if it is empty."""
        if self.IdentityToken:
            return RegistryAuth(OAUTH_USER, self.IdentityToken)
        if self.Auth and not self.Password:
            user, _, password = _decoded(self.Auth).decode(errors="replace").partition(":")
            return RegistryAuth(user, password) if password else None
        return RegistryAuth(self.Username, self.Password) if self.Password else None


def registry_auth(header: str) -> RegistryAuth | None:
    """Read `X-Registry-Auth`: a login as JSON in base64. As with Docker, anything else counts as no login."""
    if not header:
        return None
    try:
        return decode(_decoded(header), DockerAuth).credentials
    except InvalidArgument:
        return None  # clients without a login send `null` and the like; a registry that needs one says so


def registry_logins(header: str) -> dict[str, RegistryAuth]:
    """Read `X-Registry-Config`, the logins of a build, by registry. As with Docker, anything else counts as none."""
    try:
        sent = msgspec.json.decode(_decoded(header), type=dict[str, msgspec.Raw])
    except (InvalidArgument, msgspec.DecodeError, UnicodeError, RecursionError):
        return {}
    found = dict[str, RegistryAuth]()
    for address, login in sent.items():
        with suppress(InvalidArgument):
            if credentials := decode(bytes(login), DockerAuth).credentials:
                found[DockerAuth(ServerAddress=address).registry] = credentials
    return found


def _decoded(text: str) -> bytes:
    """Decode base64 with either alphabet, and with or without its padding."""
    try:
        return base64.b64decode(
            text + "=" * (-len(text) % 4), altchars=b"-_" if "+" not in text and "/" not in text else None
        )
    except (binascii.Error, ValueError):
        raise InvalidArgument("the login is not base64; run docker login again") from None

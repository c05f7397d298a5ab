"""Credentials for registries, from the files where `docker login`, podman and skopeo keep them."""

import base64
import binascii
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import msgspec
from msgspec import Struct, field

from covey.errors import InvalidArgument
from covey.io.text_files import decode_text
from covey.model.images import reference
from covey.model.specs import OAUTH_USER, RegistryAuth

_HUB_SERVER = "https://index.docker.io/v1/"  # what Docker calls its own registry towards credential helpers

# Asks a credential helper, given its name and the registry. Returns None if it has no login for that registry.
AskHelper = Callable[[str, str], RegistryAuth | None]


def login_files(environment: Mapping[str, str], home: Path, user_id: int) -> list[Path]:
    """List the files with registry logins, all in Docker's format: those from the environment first."""
    set_one = environment.get("REGISTRY_AUTH_FILE")
    docker = environment.get("DOCKER_CONFIG")
    runtime = environment.get("XDG_RUNTIME_DIR")
    return [
        *([Path(set_one)] if set_one else []),
        Path(docker) / "config.json" if docker else home / ".docker" / "config.json",
        (Path(runtime) / "containers" if runtime else Path(f"/run/containers/{user_id}")) / "auth.json",
        home / ".config" / "containers" / "auth.json",
    ]


class _Login(Struct):
    """An entry of `auths`. It is empty if a credential helper keeps the login."""

    auth: str = ""
    identity_token: str = field(default="", name="identitytoken")

    def credentials(self) -> RegistryAuth | None:
        if self.identity_token:  # `auth` has only a user name then
            return RegistryAuth(OAUTH_USER, self.identity_token)
        try:
            user, _, password = base64.b64decode(self.auth, validate=True).decode().partition(":")
        except (binascii.Error, UnicodeDecodeError):
            return None
        return RegistryAuth(user, password) if password else None


class _LoginFile(Struct):
    """A `config.json` of Docker or an `auth.json` of podman."""

    auths: dict[str, _Login] | None = None
    helpers: dict[str, str] | None = field(default=None, name="credHelpers")
    helper: str | None = field(default=None, name="credsStore")  # for all other registries

    def find(self, key: str, ask: AskHelper) -> RegistryAuth | None:
        """Find the login that is kept for exactly this registry or namespace. Helpers only know registries."""
        if "/" not in key:
            named = {reference.login_scope(host): helper for host, helper in (self.helpers or {}).items()}
            helper = named.get(key, self.helper)
            server = _HUB_SERVER if key == reference.DOCKER_HUB else key
            if helper and (found := ask(helper, server)) is not None:
                return found
        kept = (
            login.credentials()
            for each, login in (self.auths or {}).items()
            if reference.login_scope(each) == key
        )
        return next((login for login in kept if login is not None), None)


_LOGIN_FILE = msgspec.json.Decoder(_LoginFile)


def find_login(image_text: str, contents: Mapping[str, bytes], ask: AskHelper) -> RegistryAuth | None:
    """Find the login for an image in the contents of login files, given by path.

    A login can be kept for a registry (`quay.io`), or for a part of it (`quay.io/team`). The most specific one counts,
    whichever file has it. Raises `InvalidArgument` if there is none, but a file or a helper could not be read.
    """
    image = reference.parse(image_text)
    files, problem = list[_LoginFile](), None
    for path, content in contents.items():
        try:
            files.append(_LOGIN_FILE.decode(decode_text(content, path)))
        except msgspec.DecodeError as error:
            problem = problem or InvalidArgument(f"{path} is not a Docker configuration ({error})")
        except InvalidArgument as error:
            problem = problem or error
    for key in _keys(image.name):
        for file in files:
            try:
                if (found := file.find(key, ask)) is not None:
                    return found
            except InvalidArgument as error:
                problem = problem or error
    if problem is not None:
        raise problem
    return None


def _keys(name: str) -> Iterator[str]:
    """Give all names under which a login for a repository may be kept, the most specific first."""
    while name:
        yield name
        name = name.rpartition("/")[0]


class _HelperAnswer(Struct):
    """What a credential helper prints."""

    user: str = field(default="", name="Username")
    secret: str = field(default="", name="Secret")


def helper_answer(program: str, code: int, output: bytes) -> RegistryAuth | None:
    """Read the answer of a credential helper: a login, or None if it has none for this registry.

    Raises `InvalidArgument` if the helper has failed. Helpers print their errors on stdout.
    """
    if code != 0:
        said = output.decode(errors="replace").strip()
        if "credentials not found" in said:
            return None
        raise InvalidArgument(f"the credential helper {program} has failed: {said[:200] or f'code {code}'}")
    try:
        answer = msgspec.json.decode(output, type=_HelperAnswer)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise InvalidArgument(
            f"the answer of the credential helper {program} is not valid: {error}"
        ) from None
    return RegistryAuth(answer.user, answer.secret) if answer.secret else None

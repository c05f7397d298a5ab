"""Image references as in Docker: `[registry/]repository[:tag][@digest]`.

The syntax follows the reference documentation of the distribution project. The first component is a registry
only if it is `localhost`, or has a dot, a colon or a capital letter. Otherwise the registry is Docker Hub,
where repositories with a single component are under `library/`. Without tag and digest, the tag is `latest`.
"""

import re

from msgspec import Struct

from covey.errors import InvalidArgument

DOCKER_HUB = "docker.io"
_HUB_HOSTS = (DOCKER_HUB, "index.docker.io", "registry-1.docker.io")

_COMPONENT = re.compile(r"[a-z0-9]+(?:(?:\.|_|__|-+)[a-z0-9]+)*")
_REGISTRY = re.compile(
    r"(?:[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?(?:\.[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?)*"
    r"|\[[0-9A-Fa-f:.]+\])(?::[0-9]{1,5})?"
)
_TAG = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}")
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}")
_NAME_CHARS_MAX = 255
_TEXT_CHARS_MAX = _NAME_CHARS_MAX + 1 + 128 + 1 + 71  # name:tag@digest


class Reference(Struct, frozen=True, gc=False):
    """A parsed image reference: the registry and full repository, and what picks one image of it."""

    registry: str
    repository: str
    tag: str = ""
    digest: str = ""

    @property
    def name(self) -> str:
        """The registry and the repository, without tag and digest."""
        return f"{self.registry}/{self.repository}"

    @property
    def pull_name(self) -> str:
        """The reference for pulling: with the digest if there is one, otherwise with the tag, but never with both."""
        return f"{self.name}@{self.digest}" if self.digest else f"{self.name}:{self.tag}"

    @property
    def familiar(self) -> str:
        """The reference as Docker's client stores it: `nginx:latest`, without Docker Hub's own parts."""
        name = self.name.removeprefix(f"{DOCKER_HUB}/").removeprefix("library/")
        return name + (f":{self.tag}" if self.tag else "") + (f"@{self.digest}" if self.digest else "")

    def __str__(self) -> str:
        tag = f":{self.tag}" if self.tag else ""
        return self.name + tag + (f"@{self.digest}" if self.digest else "")


def parse(text: str) -> Reference:
    """Parse an image reference. Raises `InvalidArgument` with `text` and the invalid part."""
    if len(text) > _TEXT_CHARS_MAX:
        raise InvalidArgument(f"image {text[:40]!r}...: the reference is too long ({len(text)} characters)")
    rest, at, digest = text.partition("@")
    if at:
        _require(_DIGEST, digest, "digest", text)
    registry, rest = split_registry(rest)
    repository, colon, tag = rest.partition(":")
    if colon:
        _require(_TAG, tag, "tag", text)
    if registry:
        _require(_REGISTRY, registry, "registry", text)
    if registry in ("", "index.docker.io"):
        registry = DOCKER_HUB
    if not repository:
        raise InvalidArgument(f"image {text!r}: the repository is missing; write it like nginx:stable")
    for component in repository.split("/"):
        _require(_COMPONENT, component, "repository", text)
    if registry == DOCKER_HUB and "/" not in repository:
        repository = f"library/{repository}"
    if len(registry) + 1 + len(repository) > _NAME_CHARS_MAX:
        raise InvalidArgument(f"image {text!r}: the name is longer than {_NAME_CHARS_MAX} characters")
    return Reference(registry, repository, tag or ("" if digest else "latest"), digest)


def is_digest(text: str) -> bool:
    """Return whether this is `sha256:` and 64 hexadecimal digits."""
    return _DIGEST.fullmatch(text) is not None


def split_registry(name: str) -> tuple[str, str]:
    """Split a name without a digest into its registry, which is empty if none is written, and the rest."""
    first, slash, rest = name.partition("/")
    if slash and ("." in first or ":" in first or first == "localhost" or first != first.lower()):
        return first, rest
    return "", name


def login_scope(key: str) -> str:
    """Return the registry or namespace for which a login is kept under `key`: a name, or a URL as Docker writes it.

    `https://HOST/v1/` is the whole registry.
    """
    _, url, rest = key.partition("://")
    host, _, namespace = (rest if url else key).partition("/")
    host = DOCKER_HUB if host in _HUB_HOSTS else host
    return host if url else f"{host}/{namespace}".rstrip("/")


_EXAMPLES = {
    "digest": "sha256: and 64 hexadecimal digits",
    "tag": "up to 128 letters, digits, '_', '.' and '-', e.g. 1.27",
    "registry": "a host with an optional port, e.g. registry.example.com:5000",
    "repository": "lower-case words joined by '/', '.', '_' or '-', e.g. team/web",
}


def _require(pattern: re.Pattern[str], value: str, part: str, text: str) -> None:
    if not pattern.fullmatch(value):
        raise InvalidArgument(f"image {text!r}: {value!r} is not a valid {part}; use {_EXAMPLES[part]}")

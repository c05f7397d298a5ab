"""How a host reaches registries: its mirrors of them, their certificate authorities, and those without TLS."""

import re
from collections.abc import Sequence

from msgspec import Struct

from covey.errors import InvalidArgument

from .reference import DOCKER_HUB, Reference

REGISTRY = re.compile(r"[A-Za-z0-9][A-Za-z0-9.-]*(:[0-9]{1,5})?|\[[0-9A-Fa-f:]+\](:[0-9]{1,5})?")
"""A host with an optional port."""
_NAMESPACE = re.compile(r"(?:/[a-z0-9]+(?:[._-]+[a-z0-9]+)*)*")
_HUB_NAMES = ("index.docker.io", "registry-1.docker.io", "hub.docker.com")


class RegistrySettings(Struct, frozen=True):
    """The settings of a host.

    `insecure` lists registries that may use plain HTTP or an unknown certificate, as hosts, host:port pairs and CIDR
    blocks. `mirrors` are asked before the registry itself, in this order: pairs of the registry and `HOST[:PORT][/PATH]`.
    `ca_files` are pairs of a registry and a PEM file with the certificates of its authority.
    """

    insecure: tuple[str, ...] = ()
    mirrors: tuple[tuple[str, str], ...] = ()
    ca_files: tuple[tuple[str, str], ...] = ()

    def ca_file(self, registry: str) -> str:
        """Return the file with the certificate authority of a registry; empty if the system's are meant."""
        return dict(self.ca_files).get(registry, "")

    def mirrors_of(self, wanted: Reference) -> Sequence[Reference]:
        """Return the names that an image has on the mirrors of its registry."""
        found = list[Reference]()
        for registry, mirror in self.mirrors:
            if registry == wanted.registry:
                host, slash, path = mirror.partition("/")
                found.append(Reference(host, f"{path}{slash}{wanted.repository}", wanted.tag, wanted.digest))
        return found


DEFAULTS = RegistrySettings()
"""Reach each registry directly, and trust the system's certificate authorities."""


def registry_name(text: str) -> str:
    """Return a registry as references have it: Docker Hub has several names. Raises `InvalidArgument`."""
    host = text.removeprefix("https://").removeprefix("http://").rstrip("/")
    host = host.removesuffix("/v1").removesuffix("/v2")
    if host in _HUB_NAMES:
        return DOCKER_HUB
    if not REGISTRY.fullmatch(host):
        raise InvalidArgument(
            f"registry {text!r} is not HOST or HOST:PORT; write it like registry.example.com:5000, or docker.io"
        )
    return host


def parse_mirrors(texts: Sequence[str]) -> tuple[tuple[str, str], ...]:
    """Parse `REGISTRY=MIRROR`. Raises `InvalidArgument`."""
    found = list[tuple[str, str]]()
    for text in texts:
        registry, mirror = _pair(text, "--registry-mirror", "docker.io=mirror.example.com:5000")
        host, slash, path = mirror.removeprefix("https://").rstrip("/").partition("/")
        if not REGISTRY.fullmatch(host) or not _NAMESPACE.fullmatch(slash + path):
            raise InvalidArgument(
                f"--registry-mirror {text!r}: {mirror!r} is not HOST[:PORT][/PATH]; for one without TLS, use "
                "--insecure-registry, too"
            )
        found.append((registry, host + slash + path))
    return tuple(found)


def parse_ca_files(texts: Sequence[str]) -> tuple[tuple[str, str], ...]:
    """Parse `REGISTRY=FILE`. Raises `InvalidArgument`."""
    found = dict[str, str]()
    for text in texts:
        registry, file = _pair(text, "--registry-ca", "registry.example.com=/etc/covey/registry-ca.pem")
        if not file.startswith("/") or "\0" in file:
            raise InvalidArgument(f"--registry-ca {text!r}: {file!r} is not an absolute path")
        if registry in found:
            raise InvalidArgument(
                f"--registry-ca {text!r}: {registry} already has a CA file; combine both in one file"
            )
        found[registry] = file
    return tuple(found.items())


def _pair(text: str, flag: str, example: str) -> tuple[str, str]:
    registry, equals, value = text.partition("=")
    if not equals or not value:
        raise InvalidArgument(f"{flag} {text!r} has no =; write it like {example}")
    try:
        return registry_name(registry), value
    except InvalidArgument as error:
        raise InvalidArgument(f"{flag} {text!r}: {error}") from None

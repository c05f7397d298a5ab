"""Asks registries which digest a tag has, by one small request. skopeo answers whenever this does not.

skopeo is a process, which takes more processor time than everything else about a new service. And what it fetches counts
against the rate limit of Docker Hub; a HEAD request does not.
"""

import asyncio
import base64
import re
import ssl
import time
from collections.abc import Mapping
from email.message import Message
from http.client import HTTPException
from typing import IO
from urllib.error import HTTPError
from urllib.parse import urlencode, urlsplit
from urllib.request import HTTPRedirectHandler, HTTPSHandler, OpenerDirector, Request, build_opener

import msgspec

from covey.model.reference import DOCKER_HUB, Reference
from covey.model.registries import RegistrySettings
from covey.model.specs import OAUTH_USER, RegistryAuth

from .kept_connections import KeptConnections
from .registry import is_insecure

IMAGE_DIGEST_TIMEOUT_S = 2.0  # for a registry's short answer; then skopeo asks
# Images of which a manager remembers the platforms, and what their tags stood for.
IMAGE_PLATFORMS_KNOWN_MAX = 1_000

_HUB_HOST = "registry-1.docker.io"
_MANIFESTS = ", ".join(
    (
        "application/vnd.oci.image.index.v1+json",
        "application/vnd.oci.image.manifest.v1+json",
        "application/vnd.docker.distribution.manifest.list.v2+json",
        "application/vnd.docker.distribution.manifest.v2+json",
    )
)
_PARAMETER = re.compile(r'(\w+)="([^"]*)"')
_ANSWER_BYTES_MAX = 64 * 1024
_TOKEN_S = 60  # how long a token is valid if its registry does not say


class _TokenAnswer(msgspec.Struct):
    """A token server's answer."""

    token: str = ""
    access_token: str = ""
    expires_in: int = _TOKEN_S


class _SameHost(HTTPRedirectHandler):
    """Follows no redirect: the login would go to another host."""

    def redirect_request(
        self, req: Request, fp: IO[bytes], code: int, msg: str, headers: Message, newurl: str
    ) -> None:
        """Have the request fail."""


class TagDigests:
    """Asks for digests, and remembers the tokens that registries want to see. Must be closed."""

    def __init__(self, registries: RegistrySettings) -> None:
        self._registries = registries
        self._tokens: dict[tuple[str, RegistryAuth | None], tuple[str, float]] = {}
        # By registry. They are kept because reading the system's certificate authorities takes 10 ms.
        self._connections: dict[str, KeptConnections] = {}

    def close(self) -> None:
        """Close all connections."""
        for connections in self._connections.values():
            connections.close()

    async def get(self, image: Reference, login: RegistryAuth | None) -> str:
        """Return the digest that a tag has now, or nothing if the registry does not say it at once."""
        has_identity_token = login is not None and login.username == OAUTH_USER
        if image.digest or has_identity_token or self._registries.mirrors_of(image):
            return ""
        try:
            async with asyncio.timeout(IMAGE_DIGEST_TIMEOUT_S):
                return await asyncio.to_thread(self._ask, image, login)
        except (OSError, ValueError, HTTPException, msgspec.MsgspecError):  # skopeo finds out what is wrong
            if (connections := self._connections.pop(image.registry, None)) is not None:
                connections.close()
            return ""

    def _ask(self, image: Reference, login: RegistryAuth | None) -> str:
        opener = (self._connections.get(image.registry) or self._open(image.registry)).parent
        host = _HUB_HOST if image.registry == DOCKER_HUB else image.registry
        has_authority = bool(self._registries.ca_file(image.registry))
        insecure = not has_authority and is_insecure(image.registry, self._registries.insecure)
        url = f"{'http' if insecure else 'https'}://{host}/v2/{image.repository}/manifests/{image.tag}"
        key = image.name, login
        token, valid_until_s = self._tokens.pop(key, ("", 0.0))
        if time.monotonic() >= valid_until_s:
            token = ""
        try:
            digest = _head(opener, url, token)
        except HTTPError as error:
            if error.code != 401 or token:
                raise
            token, valid_s = _log_in(
                opener, error.headers.get("WWW-Authenticate", ""), login, insecure=insecure
            )
            valid_until_s = time.monotonic() + valid_s
            digest = _head(opener, url, token)
        if token:
            self._tokens[key] = token, valid_until_s
            while len(self._tokens) > IMAGE_PLATFORMS_KNOWN_MAX:
                del self._tokens[next(iter(self._tokens))]
        return digest

    def _open(self, registry: str) -> KeptConnections:
        context = ssl.create_default_context()
        if file := self._registries.ca_file(registry):
            context.load_verify_locations(file)
        connections = self._connections[registry] = KeptConnections(context)
        build_opener(_SameHost(), connections, HTTPSHandler(context=context))  # which is their `parent` now
        return connections


def _head(opener: OpenerDirector, url: str, authorization: str) -> str:
    headers = {"Accept": _MANIFESTS} | ({"Authorization": authorization} if authorization else {})
    request = Request(url, headers=headers, method="HEAD")  # noqa: S310  it is http or https
    with opener.open(request, timeout=IMAGE_DIGEST_TIMEOUT_S) as answer:
        return str(answer.headers.get("Docker-Content-Digest", ""))


def _log_in(
    opener: OpenerDirector, challenge: str, login: RegistryAuth | None, *, insecure: bool
) -> tuple[str, float]:
    """Return the header `Authorization` that a registry wants, and for how many seconds it is valid."""
    scheme, _, rest = challenge.partition(" ")
    basic = ""
    if login is not None:
        basic = "Basic " + base64.b64encode(f"{login.username}:{login.password}".encode()).decode()
    if scheme.lower() == "basic":
        return basic, _TOKEN_S
    asked: Mapping[str, str] = dict(_PARAMETER.findall(rest))
    realm = asked.get("realm", "")
    is_allowed = urlsplit(realm).scheme in (("http", "https") if insecure else ("https",))
    if scheme.lower() != "bearer" or not is_allowed:
        raise ValueError(f"the registry asks for {challenge!r}")
    query = urlencode({name: asked[name] for name in ("service", "scope") if name in asked})
    headers = {"Authorization": basic} if basic else {}
    request = Request(f"{realm}?{query}", headers=headers)  # noqa: S310  it was checked above
    with opener.open(request, timeout=IMAGE_DIGEST_TIMEOUT_S) as answer:
        given = msgspec.json.decode(answer.read(_ANSWER_BYTES_MAX), type=_TokenAnswer)
    return f"Bearer {given.token or given.access_token}", given.expires_in

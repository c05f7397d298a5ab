"""Asks registries which digest a tag has, with a HEAD request. If that fails, the caller falls back to skopeo.

skopeo is a process, which takes more processor time than everything else about a new service. And what it fetches counts
against the rate limit of Docker Hub; a HEAD request does not.
"""

# shell: sends HTTP requests

import asyncio
import base64
import re
import ssl
import time
from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from urllib.parse import urlencode, urlsplit

import aiohttp
import msgspec

from covey.images.registry import is_insecure, proxy_for
from covey.model.images.reference import DOCKER_HUB, Reference
from covey.model.images.registries import RegistrySettings
from covey.model.specs import OAUTH_USER, RegistryAuth

IMAGE_DIGEST_TIMEOUT_S = 2.0  # then skopeo asks
REGISTRY_CONNECTION_IDLE_S = 15.0  # in the pool; firewalls forget older connections
REGISTRY_TOKENS_MAX = 1_000  # that are cached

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


class TagDigests:
    """Asks for digests over a pool of connections, and caches the registries' tokens. Must be closed."""

    def __init__(self, registries: RegistrySettings) -> None:
        self._registries = registries
        self._tokens: dict[tuple[str, RegistryAuth | None], tuple[str, float]] = {}
        self._contexts: dict[str, ssl.SSLContext] = {}  # by registry; loading the system's CAs takes 10 ms
        self._session: aiohttp.ClientSession | None = None

    async def close(self) -> None:
        """Close all connections."""
        if self._session is not None:
            await self._session.close()

    async def get(self, image: Reference, login: RegistryAuth | None) -> str:
        """Return the digest that a tag has now, or nothing if the registry does not say it at once."""
        has_identity_token = login is not None and login.username == OAUTH_USER
        if image.digest or has_identity_token or self._registries.mirrors_of(image):
            return ""
        try:
            async with asyncio.timeout(IMAGE_DIGEST_TIMEOUT_S):
                return await self._ask(image, login)
        except (OSError, ValueError, aiohttp.ClientError, msgspec.MsgspecError):
            # skopeo finds out what is wrong.
            self._contexts.pop(image.registry, None)  # the CA file may have been replaced
            return ""

    async def _ask(self, image: Reference, login: RegistryAuth | None) -> str:
        ca_file = self._registries.ca_file(image.registry)
        if (tls := self._contexts.get(image.registry)) is None:
            tls = self._contexts[image.registry] = await asyncio.to_thread(_tls_context, ca_file)
        host = _HUB_HOST if image.registry == DOCKER_HUB else image.registry
        insecure = not ca_file and is_insecure(image.registry, self._registries.insecure)
        url = f"{'http' if insecure else 'https'}://{host}/v2/{image.repository}/manifests/{image.tag}"
        key = image.name, login
        token, valid_until_s = self._tokens.pop(key, ("", 0.0))
        if time.monotonic() >= valid_until_s:
            token = ""
        status, headers = await self._head(url, tls, token)
        if status == 401 and not token:
            token, valid_s = await self._log_in(
                headers.get("WWW-Authenticate", ""), tls, login, insecure=insecure
            )
            valid_until_s = time.monotonic() + valid_s
            status, headers = await self._head(url, tls, token)
        _require_success(status)
        if token:
            self._tokens[key] = token, valid_until_s
            while len(self._tokens) > REGISTRY_TOKENS_MAX:
                del self._tokens[next(iter(self._tokens))]
        return headers.get("Docker-Content-Digest", "")

    async def _head(self, url: str, tls: ssl.SSLContext, authorization: str) -> tuple[int, Mapping[str, str]]:
        async with self._request("HEAD", url, tls, authorization, _MANIFESTS) as answer:
            return answer.status, answer.headers

    async def _log_in(
        self, challenge: str, tls: ssl.SSLContext, login: RegistryAuth | None, *, insecure: bool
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
        body = b""
        async with self._request("GET", f"{realm}?{query}", tls, basic, "application/json") as answer:
            _require_success(answer.status)
            while piece := await answer.content.read(_ANSWER_BYTES_MAX - len(body)):
                body += piece
        given = msgspec.json.decode(body, type=_TokenAnswer)
        return f"Bearer {given.token or given.access_token}", given.expires_in

    def _request(
        self, method: str, url: str, tls: ssl.SSLContext, authorization: str, accept: str
    ) -> AbstractAsyncContextManager[aiohttp.ClientResponse]:
        """Send a request. Redirects are not followed, because the login would go to another host."""
        if self._session is None:
            pool = aiohttp.TCPConnector(keepalive_timeout=REGISTRY_CONNECTION_IDLE_S)
            self._session = aiohttp.ClientSession(connector=pool, cookie_jar=aiohttp.DummyCookieJar())
        headers = {"Accept": accept} | ({"Authorization": authorization} if authorization else {})
        request: AbstractAsyncContextManager[aiohttp.ClientResponse] = self._session.request(
            method, url, headers=headers, ssl=tls, proxy=proxy_for(url), allow_redirects=False
        )
        return request


def _tls_context(ca_file: str) -> ssl.SSLContext:
    context = ssl.create_default_context()
    if ca_file:
        context.load_verify_locations(ca_file)
    return context


def _require_success(status: int) -> None:
    if not 200 <= status < 300:
        raise ValueError(f"the answer has the status {status}")

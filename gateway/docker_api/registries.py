"""Asks registries for Docker's clients: which digest a tag stands for, and whether a login is accepted.

Both happen on this host, which may reach registries that the client cannot. Credentials are passed on, and never kept.
"""

# shell: asks registries

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from covey import limits
from covey.client.cluster_images import ClusterImages
from covey.client.host import Host
from covey.client.manager_connection import open_manager
from covey.docker_json.parse import decode
from covey.docker_json.parse.registry import DockerAuth, registry_auth
from covey.errors import InvalidArgument, NotFound, Unavailable
from covey.images import registry
from covey.model.cluster_images import ClusterImage, image_name, is_pinned_name
from covey.model.images import reference
from covey.model.images.registries import RegistrySettings

from .membership import why_no_manager

GATEWAY_REGISTRY_REQUESTS = 4  # that run at the same time; each one starts a program


async def loaded_image(host: Host, text: str) -> ClusterImage | None:
    """Return the cluster's image that a reference stands for. Only hosts with a manager know them."""
    digest = reference.parse(text).digest
    if not (digest or is_pinned_name(text)) or await why_no_manager(host):
        return None
    async with open_manager(host) as channel:
        try:
            image = (await ClusterImages(channel).find(digest or image_name(text))).image
        except NotFound:
            return None
    return image if digest in ("", image.id) else None


class Registries:
    """Asks registries, a few at a time. `settings` say how this host reaches them."""

    def __init__(self, settings: RegistrySettings) -> None:
        self._settings = settings
        self._free = asyncio.Semaphore(GATEWAY_REGISTRY_REQUESTS)

    async def inspect(self, image: str, auth_header: str, loaded: ClusterImage | None = None) -> object:
        """Return what a reference stands for now. The `docker` command pins the images of services with it.

        `loaded` is the cluster's image that it stands for; then no registry is asked.
        """
        wanted, auth = reference.parse(image), registry_auth(auth_header)
        if loaded is not None:
            found = registry.ResolvedImage(
                loaded.id, (loaded.platform,), loaded.media_type, loaded.manifest.size_bytes
            )
        else:
            async with self._turn():
                found = await registry.resolve(wanted, registries=self._settings, auth=auth)
        return {
            "Descriptor": {
                "mediaType": found.media_type,
                "digest": found.digest,
                "size": found.size_bytes,
            },
            "Platforms": [{"architecture": each.architecture, "os": each.os} for each in found.platforms],
        }

    async def log_in(self, body: bytes) -> object:
        """Check a login, as `docker login` does before it keeps it."""
        login = decode(body, DockerAuth)
        host, auth = login.registry, login.credentials
        if auth is None:
            raise InvalidArgument(f"no user name and password for registry {host}; give both")
        async with self._turn():
            await registry.check_login(host, auth, registries=self._settings)
        return {"Status": "Login Succeeded", "IdentityToken": ""}

    @asynccontextmanager
    async def _turn(self) -> AsyncIterator[None]:
        """Wait until fewer requests are running."""
        try:
            async with asyncio.timeout(limits.image_query_timeout_s):
                await self._free.acquire()
        except TimeoutError:
            raise Unavailable("too many requests to registries are running; try again later") from None
        try:
            yield
        finally:
            self._free.release()

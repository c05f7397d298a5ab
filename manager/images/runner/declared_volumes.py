"""Finds the volumes that images declare (`VOLUME`), for the deploys of stacks."""

# shell: reads the configuration of images from registries and nodes

import asyncio
from collections.abc import Awaitable, Callable

import msgspec
from msgspec.structs import replace

from covey import limits
from covey.errors import Unavailable
from covey.images import registry
from covey.model.images import reference
from covey.model.images.registries import RegistrySettings
from covey.model.objects import ClusterImage
from covey.model.specs import ServiceSpec
from manager.api.registries.logins import find_login
from manager.images.catalog import image_with_digest
from manager.store.view import View

IMAGE_VOLUMES_KNOWN_MAX = 1_000


class _VolumeList(msgspec.Struct):
    volumes: dict[str, object] | None = msgspec.field(default=None, name="Volumes")


class _ConfigWithVolumes(msgspec.Struct):
    config: _VolumeList | None = None


class DeclaredVolumes:
    """Reads each image once: a digest stands for the same one for ever. `read_config` is for those of the cluster."""

    def __init__(
        self,
        view: View,
        registries: RegistrySettings,
        read_config: Callable[[ClusterImage], Awaitable[bytes]],
    ) -> None:
        self._view = view
        self._registries = registries
        self._read_config = read_config
        self._known: dict[str, tuple[str, ...]] = {}

    async def of(self, spec: ServiceSpec) -> tuple[str, ...]:
        """Return the paths that the image of a service declares. Raises a `CoveyError` if it cannot be read."""
        container = spec.task.container
        if (known := self._known.get(container.image_digest)) is not None:
            return known
        try:
            async with asyncio.timeout(limits.image_resolve_timeout_s):
                settings = msgspec.json.decode(await self._config(spec), type=_ConfigWithVolumes).config
        except TimeoutError:
            raise Unavailable(f"image {container.image}: no answer in time") from None
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise Unavailable(f"image {container.image}: its configuration is malformed: {error}") from error
        found = tuple(settings.volumes or ()) if settings else ()
        if container.image_digest:
            self._known[container.image_digest] = found
            if len(self._known) > IMAGE_VOLUMES_KNOWN_MAX:
                del self._known[next(iter(self._known))]
        return found

    async def _config(self, spec: ServiceSpec) -> bytes:
        container = spec.task.container
        if (kept := image_with_digest(self._view, container.image_digest)) is not None:
            return await self._read_config(kept)
        image = reference.parse(container.image)
        return await registry.read_config(
            replace(image, digest=container.image_digest or image.digest),
            next((each for each in spec.task.placement.platforms if each.os == "linux"), None),
            registries=self._registries,
            auth=container.registry_auth or find_login(self._view, image.registry),
            timeout_s=limits.image_resolve_timeout_s,
        )

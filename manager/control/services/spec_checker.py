"""Checks the specs of services that people send, and looks up the digests of their images."""

# shell: asks registries for digests

import asyncio
import logging
from collections.abc import Awaitable, Callable

from msgspec.structs import replace

from covey import limits
from covey.derived.database_volumes import kept_server
from covey.errors import CoveyError, Refused, Unavailable
from covey.feature_level import FEATURE_LEVEL, needed_by_managers
from covey.images.registry import ResolvedImage
from covey.model.address import port_of
from covey.model.cluster_images import is_pinned_name
from covey.model.images import reference
from covey.model.objects import Cluster, Service
from covey.model.specs import ContainerSpec, RegistryAuth, ServiceSpec
from covey.model.updates.stable_revision import current_revision
from covey.v1 import specs_pb2
from covey.validation import validate
from covey.validation.backups import check_backup_change
from covey.version_gate import require
from covey.wire.codec import from_message
from manager.images.catalog import image_meant_by, image_with_digest, image_with_name
from manager.store.store import Store

from . import changes
from .backup_notes import has_new_backups
from .change_warnings import SpecChange, SpecOrigin, change_warnings
from .database_volumes import keeps_tasks, with_database_volumes
from .kept_protections import keep_in_docker_update
from .last_image import last_image
from .older_clients import with_unknown_fields

ResolveImage = Callable[[reference.Reference, RegistryAuth | None], Awaitable[ResolvedImage]]

FindImageVolumes = Callable[[ServiceSpec], Awaitable[tuple[str, ...]]]
"""Return the paths that the image of a service declares as volumes."""

log = logging.getLogger(__name__)


class SpecChecker:
    """Checks specs before anything changes. `resolve_image` asks a registry for an image's digest and platforms."""

    def __init__(
        self,
        store: Store,
        resolve_image: ResolveImage,
        image_volumes: FindImageVolumes | None = None,
    ) -> None:
        self._image_volumes = image_volumes
        self._store = store
        self._resolve_image = resolve_image

    def asking_once(self) -> "SpecChecker":
        """Return a checker that looks up each image only once, for services that are changed together."""
        asked = dict[tuple[reference.Reference, RegistryAuth | None], asyncio.Future[ResolvedImage]]()

        async def resolve(image: reference.Reference, login: RegistryAuth | None) -> ResolvedImage:
            if (image, login) not in asked:
                asked[image, login] = asyncio.ensure_future(self._resolve_image(image, login))
            return await asked[image, login]

        return SpecChecker(self._store, resolve, self._image_volumes)

    def check(self, spec: ServiceSpec) -> None:
        """Check a spec, except for what depends on other objects."""
        vxlan_ports = (cluster.spec.vxlan_port for cluster in self._store.all(Cluster))
        control_port = port_of(self._store.leader_status.address) or limits.control_port
        validate.check_service(spec, next(vxlan_ports, limits.vxlan_port), control_port)
        require(self._store, needed_by_managers(spec))

    async def checked(
        self,
        message: specs_pb2.ServiceSpec,
        resolve: bool,
        service_id: str = "",
        *,
        by_docker: bool = False,
        client_level: int = FEATURE_LEVEL,
        force: bool = False,
    ) -> tuple[ServiceSpec, list[str]]:
        """Read and check a spec, and add its image's digest. Returns it with warnings.

        If it comes `by_docker`'s API, its platforms are the client's choice, and the image's do not replace them. It may
        then be part of a deploy, and ends no protection unasked.
        """
        sent = with_unknown_fields(self._store, from_message(message, ServiceSpec), client_level)
        present, kept = self._store.get(Service, service_id), tuple[str, ...]()
        if by_docker and present is not None:
            sent, kept = keep_in_docker_update(sent, current_revision(self._store, present))
        self.check(sent)
        before = None if present is None else current_revision(self._store, present).spec
        check_backup_change(sent, before)
        known = _known_from_cluster(sent, before)
        spec, warnings = await self.with_digest(
            changes.with_credentials(self._store, service_id, sent), resolve or known is not None, known
        )
        if by_docker:
            spec = replace(spec, task=replace(spec.task, placement=sent.task.placement))
        is_new = has_new_backups(spec, before if spec.one_off is None else None)
        present = self._store.get(Service, service_id)  # its revision may have gone during the look-up
        may_name = bool(kept_server(spec)) and (force or not keeps_tasks(self._store, present, spec))
        declared = await self._declared_volumes(spec) if is_new or may_name else ()
        present = self._store.get(Service, service_id)
        spec = with_database_volumes(self._store, spec, present, declared, force=force)
        change = SpecChange(spec, before, declared, force)
        return spec, [*kept, *warnings, *change_warnings(self._store, SpecOrigin.UPDATE, [change])]

    async def image_problem(self, message: specs_pb2.ServiceSpec, service_id: str) -> str:
        """Say why the image of a spec cannot be had. Unlike `with_digest`, this also asks for one that is pinned."""
        spec = changes.with_credentials(self._store, service_id, from_message(message, ServiceSpec))
        container = spec.task.container
        image = reference.parse(container.image)
        digest = image.digest or container.image_digest
        kept = (
            image_with_digest(self._store, digest) if digest else image_meant_by(self._store, container.image)
        )
        try:
            if kept is None:
                await self._resolve_image(replace(image, digest=digest), container.registry_auth)
        except (Refused, Unavailable) as error:
            return str(error)
        return ""

    async def _declared_volumes(self, spec: ServiceSpec) -> tuple[str, ...]:
        """Without a digest, no registry was to be asked, or none has answered."""
        if self._image_volumes is None or not spec.task.container.image_digest:
            return ()
        try:
            return await self._image_volumes(spec)
        except CoveyError as error:
            log.info("the volumes of the image of %s are unknown: %s", spec.name, error)
            return ()

    async def with_digest(
        self, spec: ServiceSpec, resolve: bool, known: ResolvedImage | None = None
    ) -> tuple[ServiceSpec, list[str]]:
        """Add the digest of the image's tag, so that every node runs the same image. Returns warnings if that fails.

        The registry also says for which platforms the image is, so that no other node is given a task. `known` is what
        the tag stood for when the service was last updated, and stays if nothing else is found.

        A name that the cluster keeps is pinned also without `resolve`: no node must pull a registry's image by it.
        """
        container, placement = spec.task.container, spec.task.placement
        image = reference.parse(container.image)
        found = known or ResolvedImage(image.digest or container.image_digest, placement.platforms)
        warnings = list[str]()
        if not image.digest and (resolve or not found.digest):
            if (loaded := image_meant_by(self._store, container.image)) is not None:
                found = ResolvedImage(loaded.id)
            elif is_pinned_name(container.image) and image_with_digest(self._store, found.digest):
                warnings.append(
                    f"the cluster no longer has an image called {image.familiar}, so the service keeps the one that it "
                    f"has; load one with that name, or write {image} to use the registry's"
                )
            elif resolve:
                found, warnings = await self._from_registry(container, known)
        kept = image_with_digest(self._store, found.digest)
        container = replace(container, image_digest=found.digest, image_from_cluster=kept is not None)
        placement = replace(placement, platforms=found.platforms if kept is None else (kept.platform,))
        return replace(spec, task=replace(spec.task, container=container, placement=placement)), warnings

    async def _from_registry(
        self, container: ContainerSpec, known: ResolvedImage | None
    ) -> tuple[ResolvedImage, list[str]]:
        """Ask a registry for the digest of a tag. If that fails, return what is used instead, and a warning."""
        image = reference.parse(container.image)
        try:
            return await self._resolve_image(image, container.registry_auth), []
        except (Refused, Unavailable) as error:
            last = last_image(self._store, image) if isinstance(error, Unavailable) else None
            last = last or (known if known and known.digest else None)
            outcome = (
                f"The service uses the image that this tag last referred to, {last.digest}, which nodes have."
                if last
                else "Nodes will pull the image by its tag, and may run different versions of it."
            )
            if last is None and (loaded := image_with_name(self._store, container.image)) is not None:
                outcome += (
                    " A name with a registry's host is looked up there; for the image that was loaded with this name, "
                    f"write {container.image}@{loaded.id}"
                )
            return last or ResolvedImage(""), [f"{error}. {outcome}"]


def _known_from_cluster(sent: ServiceSpec, before: ServiceSpec | None) -> ResolvedImage | None:
    """Return the cluster's image that a service has, if an update names it again without a digest."""
    if before is None or not (has := before.task.container).image_from_cluster:
        return None
    wants = sent.task.container
    if wants.image_digest or not is_pinned_name(wants.image):
        return None
    same = reference.parse(wants.image) == reference.parse(has.image)
    return ResolvedImage(has.image_digest, before.task.placement.platforms) if same else None

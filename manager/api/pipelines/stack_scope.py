"""What belongs to the stack of a pipeline, and what the pipeline may change of that. Refusals name nothing outside.

Outside its stack it sees the names and platforms of nodes, the ingress network, and the settings for routes. In its
builds, `FROM` sees only the stack's images of the cluster. It cannot change a service whose deploy is held for other
services, or whose canaries try more than an image. Nor can it load a name that a service with access to its node uses.
"""

from collections.abc import Iterable
from contextlib import suppress
from functools import cached_property

from msgspec.structs import replace

from covey.errors import Conflict, InvalidArgument, NotFound, PermissionDenied
from covey.model.images.reference import parse
from covey.model.objects import ClusterImage, Revision, Service, Task
from covey.model.specs import ServiceMode, ServiceSpec
from covey.model.stacks import IMAGE_LABEL, stack_of
from covey.model.updates.stable_revision import current_revision, stable_revision
from manager.control.diagnostics.explainer import find_target
from manager.control.services.changes import with_image
from manager.control.services.details import without_credentials
from manager.store.view import BY_SERVICE, View

from .access_to_node import access_to_node, network_partners, specs_in_force


class StackScope:
    """A stack as a view has it now. Make a new one after each wait."""

    def __init__(self, view: View, stack: str) -> None:
        assert stack, "services outside stacks belong to no pipeline"
        self.view, self.stack = view, stack

    def has(self, service_id: str) -> bool:
        """Tell whether a service is in the stack."""
        service = self.view.get(Service, service_id)
        return (
            service is not None and stack_of(current_revision(self.view, service).spec.labels) == self.stack
        )

    def require(self, text: str) -> Service:
        """Return the service that is meant, or that of a task. One outside the stack is like one that does not exist."""
        with suppress(NotFound, InvalidArgument):
            target = find_target(self.view, text)
            service = self.view.get(Service, target.service_id) if isinstance(target, Task) else target
            if service is not None and self.has(service.id):
                return service
        raise self.lacks("service", text)

    def lacks(self, noun: str, text: str) -> NotFound:
        """Return the error for something that is not in the stack."""
        return NotFound(f"this certificate is for stack {self.stack}, which has no {noun} {text[:200]!r}")

    @cached_property
    def specs(self) -> list[ServiceSpec]:
        """The specs that the stack's services have, or had while they were in it."""
        ids = [each.id for each in self.view.all(Service) if self.has(each.id)]
        revisions = (each for id in ids for each in self.view.find(Revision, BY_SERVICE, id))
        return [each.spec for each in revisions if stack_of(each.spec.labels) == self.stack]

    def _has_with_partners(self, service: Service) -> bool:
        return self.has(service.id) and all(
            self.has(each.id) for each in network_partners(self.view, service)
        )

    def require_changeable(self, service_id: str, version: int) -> Service:
        """Return a service that the pipeline may change. The `version` ties the change to what is checked here."""
        service = self.require(service_id)
        if not self._has_with_partners(service):
            raise only_operators(f"service {service.name} shares its network with one outside the stack")
        if access := access_to_node(self.view, service):
            raise has_access(service, access)
        if service.hold:
            raise only_operators(f"a deploy of {service.name} waits for other services")
        specs = (each(self.view, service).spec for each in (current_revision, stable_revision))
        if not differ_only_in_image(*specs):
            raise only_operators(f"the canaries of {service.name} change more than the image")
        if service.meta.version != version:
            raise Conflict(
                f"service {service.name} was changed by somebody else in the meantime; repeat the command"
            )
        return service

    @cached_property
    def _used(self) -> set[str]:
        return {_repository(spec.task.container.image) for spec in self.specs}

    @cached_property
    def _loaded(self) -> set[str]:
        return {_repository(name) for image in self.view.all(ClusterImage) for name in image.names}

    @cached_property
    def _used_by_others(self) -> set[str]:
        others = (
            s
            for s in self.view.all(Service)
            if not self._has_with_partners(s) or access_to_node(self.view, s)
        )
        return {
            _repository(spec.task.container.image) for s in others for spec in specs_in_force(self.view, s)
        }

    def why_not_loadable(self, name: str) -> str:
        """Say why the pipeline may not give an image this name; nothing if it may.

        A name that nobody uses yet is not enough: as `alpine`, its image would be in the next service with that name.
        """
        repository = _repository(name)
        if (
            not repository.startswith(f"{self.stack.lower()}/")
            and repository not in self._used & self._loaded
        ):
            return f"the stack has no loaded image called {repository}"
        if repository in self._used_by_others:
            return f"{repository} is used outside the stack, or by a service with access to its node"
        return ""

    def require_loadable(self, name: str) -> None:
        """Refuse a name that the pipeline may not give."""
        if why := self.why_not_loadable(name):
            raise PermissionDenied(
                f"the pipeline of stack {self.stack} may not load {name}: {why}; "
                f"choose another name, like {self.stack.lower()}/NAME"
            )

    def users_of(self, names: Iterable[str]) -> list[Service]:
        """List the stack's services that have one of these names as their image, with any tag."""
        wanted = set(map(_repository, names))
        return [
            each
            for each in self.view.all(Service)
            if self.has(each.id)
            and any(
                _repository(spec.task.container.image) in wanted for spec in specs_in_force(self.view, each)
            )
        ]

    def require_usable(self, image: str) -> None:
        """Refuse an image that may be somebody else's: the cluster's logins would pull it."""
        digest = parse(image).digest
        if self.view.get(ClusterImage, digest) is not None and not self.has_image(digest):
            raise self.lacks("image", image)
        if _repository(image) not in self._used and self.why_not_loadable(image):
            raise only_operators(
                f"stack {self.stack} has not used an image called {_repository(image)} so far"
            )

    def shown_names(self, image: ClusterImage) -> list[str]:
        """Return the names of an image that concern the stack."""
        return [
            each for each in image.names if _repository(each) in self._used or not self.why_not_loadable(each)
        ]

    def has_image(self, digest: str) -> bool:
        """Tell whether the stack has used an image of the cluster, or may use it."""
        image = self.view.get(ClusterImage, digest)
        used = (spec.task.container.image_digest for spec in self.specs)
        return image is not None and (digest in used or bool(self.shown_names(image)))


def _repository(image: str) -> str:
    return replace(parse(image), tag="", digest="").familiar


def differ_only_in_image(*specs: ServiceSpec) -> bool:
    """Tell whether two specs are equal but for what goes with an image, and the number of replicas."""
    one, other = (
        replace(
            with_image(without_credentials(each), ""),
            mode=ServiceMode(),
            labels={**each.labels, IMAGE_LABEL: ""},
        )
        for each in specs
    )
    return one == other


def only_operators(why: str) -> PermissionDenied:
    """Return the refusal of a change."""
    return PermissionDenied(f"{why}; a pipeline may not make this change, so ask an operator")


def has_access(service: Service, access: str) -> PermissionDenied:
    """Return the refusal for a service with access to its node."""
    return only_operators(f"service {service.name} has access to its node ({access})")

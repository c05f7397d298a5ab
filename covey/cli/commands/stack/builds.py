"""Builds the images of a stack's services, and pins the services to them."""

import os
from collections.abc import Mapping, Sequence
from enum import Enum, auto

from click import echo
from msgspec.structs import replace

from covey.cli.app import print_notes, print_warnings
from covey.cli.service_urls import forwards_or_warning
from covey.client.host import Host
from covey.compose import LoadedStack
from covey.compose.convert import with_image_names
from covey.compose.problems import in_order
from covey.compose.stack import ComposeBuild, ComposeService
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model import reference
from covey.model.cluster_images import is_pinned_name
from covey.model.names import listed
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackSpecs
from covey.model.states import PullPolicy
from covey.parse import build_options

from ..image.build import cluster_images, load_built
from ..image.builder import find_builder
from ..image.builder_process import Build
from .files import warnings_before_errors

_NOT_BUILT_YET = f"sha256:{'0' * 64}"
"""Stands for an image in a plan, so that no registry is asked for its name."""


class Builds(Enum):
    """Which of the services with `build` a deploy builds."""

    NONE = auto()
    NEEDED = auto()
    """Those without `image`, if the cluster lacks theirs. Docker's stacks take all others from a registry."""
    MISSING = auto()
    """As Compose: those with `pull_policy: build`, and all whose image is in no named registry nor in the cluster."""
    ALL = auto()


def with_built_images(
    host: Host, name: str, loaded: LoadedStack, specs: StackSpecs, builds: Builds, *, quiet: bool
) -> StackSpecs:
    """Build and load what `builds` says, and return the specs with the digests of these images."""
    keys, digests = _choose(host, name, loaded, builds)
    built = build_services(host, name, loaded, keys, quiet=quiet) if keys else {}
    return _pinned(specs, name, loaded, digests | built)


def with_planned_images(
    host: Host, name: str, loaded: LoadedStack, specs: StackSpecs, builds: Builds
) -> StackSpecs:
    """Print what a deploy would build, and return the specs as they are if these builds change nothing."""
    keys, digests = _choose(host, name, loaded, builds)
    for key, build in _builds(name, loaded, keys).items():
        echo(
            f"build image {build.names[0]} from {build.context}; if it changes, the tasks of {name}_{key} are replaced"
        )
    return _pinned(specs, name, loaded, dict.fromkeys(keys, _NOT_BUILT_YET) | digests)


def _choose(host: Host, name: str, loaded: LoadedStack, builds: Builds) -> tuple[list[str], dict[str, str]]:
    """Return the services to build, and the digests that the cluster has for those which take their image from it."""
    services = {key: each for key, each in loaded.stack.services.items() if each.build}
    for key in [key for key, each in services.items() if not _counts(each, builds)]:
        path = ("services", key, "build")
        place = loaded.problems.place_of(path)
        print_warnings(
            [
                f"{place}: {'.'.join(path)}: this has no effect without --build, because the service has an image"
            ]
        )
        del services[key]
    if not services:
        return [], {}
    images = _image_names(name, loaded)
    there = {each: image.image.id for image in cluster_images(host) for each in image.image.names}
    digests = {key: there[images[key]] for key in services if images[key] in there}
    always = (
        key for key, each in services.items() if builds is Builds.MISSING and each.pull_policy == "build"
    )
    keys = sorted(services if builds is Builds.ALL else {*always, *services.keys() - digests.keys()})
    if keys and builds is Builds.NONE:
        raise FailedPrecondition(
            f"the cluster has no image {listed([images[key] for key in keys])}; use --build"
        )
    if earlier := sorted({images[key] for key in digests if key not in keys}):
        print_notes(
            [f"not built again, because the cluster has it: {listed(earlier)}; --build takes in changes"]
        )
    return keys, digests


def _counts(service: ComposeService, builds: Builds) -> bool:
    """Return whether a service with `build` runs what is built."""
    if builds is Builds.MISSING and (service.pull_policy == "build" or is_pinned_name(service.image)):
        return True
    return builds is Builds.ALL or not service.image


def _image_names(name: str, loaded: LoadedStack) -> dict[str, str]:
    services = with_image_names(loaded.stack, name).services
    return {key: reference.parse(each.image).familiar for key, each in services.items()}


def _pinned(specs: StackSpecs, name: str, loaded: LoadedStack, digests: Mapping[str, str]) -> StackSpecs:
    """Give the services these digests, and also those that only name the same image."""
    images = _image_names(name, loaded)
    by_image = {images[key]: digest for key, digest in digests.items()}
    by_service = {f"{name}_{key}": by_image.get(image) for key, image in images.items()}

    def pinned(spec: ServiceSpec) -> ServiceSpec:
        if not (digest := by_service.get(spec.name)):
            return spec
        # `pull_policy` is about registries. Nodes must fetch this image from the cluster, and need no login for it.
        container = replace(
            spec.task.container, image_digest=digest, pull=PullPolicy.MISSING, registry_auth=None
        )
        return replace(spec, task=replace(spec.task, container=container))

    return replace(specs, services=tuple(map(pinned, specs.services)))


def build_services(
    host: Host,
    name: str,
    loaded: LoadedStack,
    keys: Sequence[str] = (),
    *,
    no_cache: bool = False,
    pull: bool = False,
    args: Mapping[str, str] = {},
    quiet: bool = False,
) -> dict[str, str]:
    """Build the images of these services, or of all with `build`, and return the digest for each service.

    None is loaded until all are built, so a failed build moves no name.
    """
    services = loaded.stack.services
    if unknown := [key for key in keys if key not in services]:
        raise NotFound(f"the stack has no service {listed(unknown)}; it has {listed(sorted(services))}")
    keys = [key for key in keys or sorted(services) if services[key].build]
    if not keys:
        print_notes(["there is nothing to build: none of the services has the key build"])
        return {}
    builds = _builds(name, loaded, keys, ComposeBuild(args=dict(args), no_cache=no_cache, pull=pull))
    builder = find_builder(os.environ)
    cluster_images(host)  # a cluster that does not answer shows before a long build
    forwards = forwards_or_warning(host)
    by_image, ids = {build.names[0]: build for build in builds.values()}, dict[str, str]()
    for image, build in by_image.items():
        if not quiet:
            echo(f"Building {image} with {builder.program}", err=True)
        ids[image] = builder.build(build, image, forwards, quiet=quiet)
    digests = {
        image: load_built(host, builder, ids[image], build.names, quiet=quiet)[1]
        for image, build in by_image.items()
    }
    return {key: digests[build.names[0]] for key, build in builds.items()}


def _builds(
    name: str,
    loaded: LoadedStack,
    keys: Sequence[str],
    asked: ComposeBuild = ComposeBuild(),  # noqa: B008
) -> dict[str, Build]:
    """Return the builds of these services. Raises `StackError` for all that is wrong with them, before any begins."""
    if not keys:
        return {}
    problems, images, found = loaded.problems.of_builds, _image_names(name, loaded), dict[str, Build]()
    for key in keys:
        path = ("services", key, "build")
        with problems.collect(loaded.problems.place_of(path), path):
            if not problems.has_error(path):
                build = _build(loaded, key, images[key], asked)
                build.find_dockerfile()
                if other := next(
                    (each for each in found if images[each] == images[key] and found[each] != build), None
                ):
                    raise InvalidArgument(
                        f"{other} builds another image called {images[key]}; give each its own name"
                    )
                found[key] = build
    with warnings_before_errors():
        problems.check()
    print_warnings(map(str, in_order(problems.warnings)))
    return found


def _build(loaded: LoadedStack, key: str, image: str, asked: ComposeBuild) -> Build:
    own = loaded.stack.services[key].build
    assert own is not None
    secrets, variables = list[str](), dict[str, str]()
    for secret in own.secrets:
        file, variable = loaded.stack.secrets[secret.source], f"COVEY_BUILD_SECRET_{len(secrets)}"
        if not file.file:
            data = (
                file.content if file.content is not None else loaded.file_data.get(("secrets", secret.source))
            )
            if data is None:
                raise InvalidArgument(
                    f"the variable {file.environment} is not set; set it in the shell or in .env"
                )
            variables[variable] = data
        secrets.append(
            f"id={secret.target or secret.source},{f'src={file.file}' if file.file else f'env={variable}'}"
        )
    is_local = own.dockerfile and not build_options.is_remote(own.context)
    return Build(
        own.context,
        tuple(dict.fromkeys(map(build_options.tag, (image, *own.tags)))),
        os.path.join(own.context, own.dockerfile) if is_local else own.dockerfile,
        own.dockerfile_inline,
        pull=own.pull or asked.pull,
        variables=variables,
        flags={
            "build_arg": _assignments(own.args | asked.args),
            "target": own.target,
            "no_cache": own.no_cache or asked.no_cache,
            "platform": tuple(map(build_options.platform, own.platforms)),
            "label": _assignments(own.labels),
            "secret": tuple(secrets),
            "ssh": own.ssh,
            "network": own.network,
            "add_host": tuple(each.replace("=", ":", 1) for each in own.extra_hosts),
            "build_context": _assignments(own.additional_contexts),
            "shm_size": str(int(own.shm_size)) if own.shm_size else "",
        },
    )


def _assignments(values: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(f"{key}={value}" for key, value in sorted(values.items()))

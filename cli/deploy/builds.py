"""Builds the images of a stack's services, and pins the services to them.

`compose run` follows the rules of `compose up`. `--pull always` and `pull_policy: always` make both pull a name with a
registry host although the cluster has it; `--build` overrides them. A service without `build` gets the image that
another service builds, if it names that. If only one service is built, a base that is another service's image is built
too, but not loaded. A base whose name has a registry host is then looked up like any other.
"""

import dataclasses
import os
from collections.abc import Mapping, Sequence

from click import echo
from msgspec.structs import replace

from cli.app import print_notes
from cli.build_platform import build_for_nodes, nodes_platform
from cli.built_images import load_built
from cli.compose import LoadedStack
from cli.compose.convert import with_image_names
from cli.compose.problems import Problem, in_order
from cli.compose.read_build import SERVICE_CONTEXT
from cli.compose.stack import ComposeBuild, ComposeService
from cli.service_urls import forwards_or_warning
from covey.builds.builder import find_builder
from covey.builds.builder_process import Build
from covey.builds.cluster_transfers import cluster_images
from covey.client.host import Host
from covey.errors import FailedPrecondition, InvalidArgument, NotFound
from covey.model.cluster_images import is_pinned_name
from covey.model.images import reference
from covey.model.names import listed
from covey.model.specs import ServiceSpec
from covey.model.stacks import StackSpecs
from covey.model.states import PullPolicy
from covey.parse import build_options

from .build_order import bases_in_dockerfile, build_order, service_contexts
from .build_scope import Builds
from .file_warnings import FileWarnings
from .refused_files import warnings_before_errors

_NOT_BUILT_YET = f"sha256:{'0' * 64}"
"""Stands for an image in a plan, so that no registry is asked for its name."""


def with_pull_flag(loaded: LoadedStack, pull: str) -> LoadedStack:
    """Return a project in which `compose up --pull` has taken the place of `pull_policy: always`, or of none.

    With `always`, what is built also gets the newest base images.
    """

    def with_flag(service: ComposeService) -> ComposeService:
        if pull == "always" and service.build:
            service = replace(service, build=replace(service.build, pull=True))
        policy = "always" if pull == "always" else ""
        return service if service.pull_policy == "build" else replace(service, pull_policy=policy)

    def changed(services: Mapping[str, ComposeService]) -> dict[str, ComposeService]:
        return {key: with_flag(each) for key, each in services.items()}

    if pull == "policy":
        return loaded
    stack = replace(loaded.stack, services=changed(loaded.stack.services))
    return replace(loaded, stack=stack, unchosen=changed(loaded.unchosen))


def with_built_images(
    host: Host,
    name: str,
    loaded: LoadedStack,
    specs: StackSpecs,
    builds: Builds,
    warnings: FileWarnings,
    *,
    quiet: bool,
) -> StackSpecs:
    """Build and load what `builds` says, and return the specs with the digests of these images."""
    keys, digests = _choose(host, name, loaded, builds, warnings)
    built = (
        build_services(host, name, loaded, keys, bases=builds, warnings=warnings, quiet=quiet) if keys else {}
    )
    return _pinned(specs, name, loaded, digests | built)


def with_planned_images(
    host: Host, name: str, loaded: LoadedStack, specs: StackSpecs, builds: Builds, warnings: FileWarnings
) -> StackSpecs:
    """Print what a deploy would build, and return the specs as they are if these builds change nothing."""
    keys, digests = _choose(host, name, loaded, builds, warnings)
    planned = _builds(name, loaded, keys, builds, warnings)
    for key, build in ((key, build) for key, build in planned.items() if key in keys):
        echo(
            f"build image {build.names[0]} from {build.context}; if it changes, the tasks of {name}_{key} are replaced"
        )
    return _pinned(specs, name, loaded, dict.fromkeys(keys, _NOT_BUILT_YET) | digests)


def _choose(
    host: Host, name: str, loaded: LoadedStack, builds: Builds, warnings: FileWarnings
) -> tuple[list[str], dict[str, str]]:
    """Return the services to build, and the digests that the cluster has for those which take their image from it."""
    images = _image_names(name, loaded)
    used = {images[key] for key in loaded.stack.services}
    services = {key: each for key, each in _services(loaded).items() if each.build and images[key] in used}
    may_count = any(_counts(each, builds, is_built=True) for each in services.values())
    there = (
        {each: image.image.id for image in cluster_images(host) for each in image.image.names}
        if may_count
        else {}
    )
    for key in [
        key for key, each in services.items() if not _counts(each, builds, is_built=images[key] in there)
    ]:
        path = ("services", key, "build")
        said = (
            f"this is built only with --build; without it, the service runs the image {images[key]} as it is"
        )
        if key in loaded.stack.services:
            warnings.warn([Problem(loaded.problems.place_of(path), ".".join(path), said)])
        del services[key]
    digests = {key: there[images[key]] for key in services if images[key] in there}
    services = {key: each for key, each in services.items() if key in loaded.stack.services}
    always = (
        key for key, each in services.items() if builds is Builds.MISSING and each.pull_policy == "build"
    )
    keys = sorted(services if builds is Builds.ALL else {*always, *services.keys() - digests.keys()})
    if keys and builds is Builds.NONE:
        raise FailedPrecondition(
            f"the cluster has no image {listed([images[key] for key in keys])}; use --build"
        )
    if earlier := sorted({images[key] for key in digests if key not in keys}):
        print_notes([f"not rebuilt, because the image exists: {listed(earlier)}; use --build to rebuild"])
    return keys, digests


def _counts(service: ComposeService, builds: Builds, *, is_built: bool) -> bool:
    """Return whether a service with `build` runs what is built. It `is_built` if the cluster has its image."""
    if builds is Builds.ALL or not service.image:
        return True
    if builds is Builds.NEEDED:
        return False
    if service.pull_policy == "build" or is_pinned_name(service.image):
        return is_built or builds is Builds.MISSING
    return is_built and service.pull_policy != "always"


def _services(loaded: LoadedStack) -> dict[str, ComposeService]:
    return {**loaded.stack.services, **loaded.unchosen}


def _image_names(name: str, loaded: LoadedStack) -> dict[str, str]:
    services = with_image_names(replace(loaded.stack, services=_services(loaded)), name).services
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
    bases: Builds = Builds.MISSING,
    warnings: FileWarnings | None = None,
    quiet: bool = False,
) -> dict[str, str]:
    """Build the images of these services, or of all with `build`, and return the digest for each service.

    None is loaded until all are built, so a failed build moves no name. The images of other services that they are built
    on are built too, if `bases` would build them when missing, but stay in the builder's store.
    """
    services = loaded.stack.services
    if unknown := [key for key in keys if key not in services]:
        raise NotFound(f"the stack has no service {listed(unknown)}; it has {listed(sorted(services))}")
    keys = [key for key in keys or sorted(services) if services[key].build]
    if not keys:
        print_notes(["there is nothing to build: none of the services has a build section"])
        return {}
    asked = ComposeBuild(args=dict(args), no_cache=no_cache, pull=pull)
    builds = _builds(name, loaded, keys, bases, warnings or FileWarnings(), asked)
    builder = find_builder(os.environ)
    platform = nodes_platform(host)
    forwards = forwards_or_warning(host)
    by_image, ids = {build.names[0]: build for build in builds.values()}, dict[str, str]()
    for image, build in by_image.items():
        if not quiet:
            echo(f"Building {image} with {builder.program}", err=True)
        ids[image] = build_for_nodes(host, builder, build, platform, forwards, quiet=quiet)
    wanted = {key: build for key, build in builds.items() if key in keys}
    digests = {
        image: load_built(host, builder, ids[image], build.names, quiet=quiet)[1]
        for image, build in {build.names[0]: build for build in wanted.values()}.items()
    }
    return {key: digests[build.names[0]] for key, build in wanted.items()}


def _builds(
    name: str,
    loaded: LoadedStack,
    keys: Sequence[str],
    bases: Builds,
    warnings: FileWarnings,
    asked: ComposeBuild = ComposeBuild(),  # noqa: B008
) -> dict[str, Build]:
    """Return the builds of these services and of their bases, in the order in which they can be done.

    Raises `StackError` for all that is wrong with them, before any begins.
    """
    if not keys:
        return {}
    problems, images, found = loaded.problems.of_builds, _image_names(name, loaded), dict[str, Build]()
    services, built_on = _services(loaded), dict[str, list[str]]()
    policy = Builds.NEEDED if bases is Builds.NEEDED else Builds.MISSING
    candidates = {
        key: (images[key], *map(build_options.familiar_name, each.build.tags))
        for key, each in services.items()
        if each.build and (key in keys or _counts(each, policy, is_built=False))
    }
    for key in (todo := list(keys)):  # which grows
        path = ("services", key, "build")
        with problems.collect(loaded.problems.place_of(path), path):
            if not problems.has_error(path):
                named = service_contexts(services, key, loaded.left_out)
                build = _build(loaded, key, images, asked)
                if other := next(
                    (each for each in found if images[each] == images[key] and found[each] != build), None
                ):
                    raise InvalidArgument(
                        f"{other} builds another image called {images[key]}; give each its own name"
                    )
                found[key] = build
                built_on[key] = list(dict.fromkeys((*named, *bases_in_dockerfile(build, candidates))))
                todo += [each for each in built_on[key] if each not in todo]
    with warnings_before_errors():
        problems.check()
    warnings.warn(in_order(problems.warnings))
    return {
        key: dataclasses.replace(
            found[key], own_images=tuple(name for each in built_on[key] for name in found[each].names)
        )
        for key in build_order(services, built_on)
    }


def _build(loaded: LoadedStack, key: str, images: Mapping[str, str], asked: ComposeBuild) -> Build:
    service = _services(loaded)[key]
    own = service.build
    assert own is not None
    secrets, variables = _secrets(loaded, own)
    platforms = own.platforms or ((service.platform,) if service.platform else ())
    of_services = {SERVICE_CONTEXT + each: f"docker-image://{image}" for each, image in images.items()}
    contexts = {name: of_services.get(each, each) for name, each in own.additional_contexts.items()}
    is_local = own.dockerfile and not build_options.is_remote(own.context)
    return Build(
        own.context,
        tuple(dict.fromkeys(map(build_options.tag, (images[key], *own.tags)))),
        os.path.join(own.context, own.dockerfile) if is_local else own.dockerfile,
        own.dockerfile_inline,
        pull=own.pull or asked.pull,
        variables=variables,
        flags={
            "build_arg": _assignments(own.args | asked.args),
            "target": own.target,
            "no_cache": own.no_cache or asked.no_cache,
            "platform": tuple(map(build_options.platform, platforms)),
            "label": _assignments(own.labels),
            "secret": tuple(secrets),
            "ssh": own.ssh,
            "network": own.network,
            "add_host": tuple(each.replace("=", ":", 1) for each in own.extra_hosts),
            "build_context": _assignments(contexts),
            "shm_size": str(int(own.shm_size)) if own.shm_size else "",
        },
    )


def _secrets(loaded: LoadedStack, own: ComposeBuild) -> tuple[list[str], dict[str, str]]:
    """Return the values of `--secret`, and the variables that they name."""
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
    return secrets, variables


def _assignments(values: Mapping[str, str]) -> tuple[str, ...]:
    return tuple(f"{key}={value}" for key, value in sorted(values.items()))

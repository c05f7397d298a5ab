"""Finds the services on whose images another one is built, and orders the builds by that."""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence

from cli.compose.read_build import SERVICE_CONTEXT
from cli.compose.stack import ComposeService
from covey.builds.builder_process import Build
from covey.builds.dockerfile import parse
from covey.errors import InvalidArgument
from covey.parse.build_options import familiar_name


def service_contexts(
    services: Mapping[str, ComposeService], key: str, left_out: Collection[str]
) -> list[str]:
    """Return the services that are `additional_contexts` of one. Raises `InvalidArgument` if one is not built."""
    found = _named(services, key)
    for each in found:
        if each not in services and each in left_out:
            raise InvalidArgument(f"{SERVICE_CONTEXT}{each} is left out; choose its profile too")
        if each not in services or not services[each].build:
            raise InvalidArgument(
                f"{SERVICE_CONTEXT}{each} is not a service with a build section; name one, or "
                "write docker-image://IMAGE"
            )
    reached = list(found)
    for each in reached:  # which grows
        reached += [other for other in _named(services, each) if other not in reached]
    if key in reached:
        raise InvalidArgument(
            f"its additional_contexts form a cycle with {SERVICE_CONTEXT}{key}; leave one of them out"
        )
    return found


def _named(services: Mapping[str, ComposeService], key: str) -> list[str]:
    build = services[key].build if key in services else None
    contexts = build.additional_contexts.values() if build else ()
    return [each.removeprefix(SERVICE_CONTEXT) for each in contexts if each.startswith(SERVICE_CONTEXT)]


def bases_in_dockerfile(build: Build, names: Mapping[str, Collection[str]]) -> list[str]:
    """Return the other services whose images a Dockerfile reads. `names` has the names of each one's image."""
    sources, contexts = (
        parse(build.read_dockerfile()).sources(build.build_arguments(os.environ)),
        build.contexts(),
    )
    images = {familiar_name(contexts.get(each, each)) for each in sources}
    return [key for key, own in names.items() if not images.isdisjoint(own) and build.names[0] not in own]


def build_order(services: Mapping[str, ComposeService], built_on: Mapping[str, Sequence[str]]) -> list[str]:
    """Return the keys of `built_on`: each after those that it is built on, and if possible after its `depends_on`."""
    depends_on = {key: [each for each in own.depends_on if each in services] for key, own in services.items()}
    return list(
        _after(built_on, [key for key in _after(depends_on, list(built_on), set()) if key in built_on], set())
    )


def _after(earlier: Mapping[str, Sequence[str]], keys: Sequence[str], seen: set[str]) -> Iterator[str]:
    for key in keys:
        if key not in seen:
            seen.add(key)
            yield from _after(earlier, earlier[key], seen)
            yield key

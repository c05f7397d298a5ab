"""Reads `build`, which says how the image of a service is made.

A service that names its image runs without a build, whatever `build` says. So the problems of this key are kept apart,
in `Problems.of_builds`, and count only when something is built.
"""

import re
from collections.abc import Mapping
from dataclasses import replace

from covey.parse import container
from covey.parse.build_options import is_remote

from .items import (
    Reader,
    StackItem,
    checked,
    each,
    optional_pairs,
    pairs,
    part,
    size,
    text,
    texts,
    truth,
)
from .read_mounts import file_of_service
from .stack import ComposeBuild

SERVICE_CONTEXT = "service:"
"""How an additional context begins that is the image of another service."""


def _context(item: StackItem) -> str:
    return _located(item, text(item))


def _located(item: StackItem, context: str) -> str:
    return context if is_remote(context) else item.scope.absolute(context)


def _other_contexts(item: StackItem) -> dict[str, str]:
    return {
        name: context if context.startswith(SERVICE_CONTEXT) else _located(item, context)
        for name, context in pairs(item).items()
    }


def _arguments(item: StackItem) -> dict[str, str]:
    """Read build arguments. One without a value has that of the variable, or else the Dockerfile's default."""
    lookup = item.scope.variables.lookup
    values = ((key, lookup(key) if value is None else value) for key, value in optional_pairs(item).items())
    return {key: value for key, value in values if value is not None}


def _assignments(item: StackItem) -> tuple[str, ...]:
    """Read a list of texts, or a map as `KEY=VALUE`."""
    if not isinstance(item.node.value, dict):
        return texts(item)
    return tuple(f"{key}={value}" if value else key for key, value in pairs(item).items())


def _ssh(item: StackItem) -> tuple[str, ...]:
    parts = (said.partition("=") for said in _assignments(item))
    return tuple(f"{name}={item.scope.absolute(path)}" if path else name for name, _, path in parts)


def _platforms(item: StackItem) -> tuple[str, ...]:
    found = texts(item)
    if len(found) > 1:
        item.warn(
            "only one platform is built, that of this machine; to build another one, list only that one"
        )
        return ()
    return found


_KEYS: Mapping[str, Reader] = {
    "context": _context,
    "dockerfile": text,
    "dockerfile_inline": text,
    "args": _arguments,
    "target": text,
    "labels": pairs,
    "tags": each(checked(container.image)),
    "no_cache": truth,
    "pull": truth,
    "network": text,
    "platforms": _platforms,
    "secrets": each(file_of_service),
    "ssh": _ssh,
    "extra_hosts": _assignments,
    "additional_contexts": _other_contexts,
    "shm_size": size,
}
_CACHE = "the builder uses its cache on this machine"
_NO_EFFECT = {
    "cache_from": _CACHE,
    "cache_to": _CACHE,
    **dict.fromkeys(
        ("entitlements", "isolation", "privileged", "provenance", "sbom", "ulimits"), "leave it out"
    ),
}
_BUILD = part(ComposeBuild, _KEYS, _NO_EFFECT)


def build(item: StackItem) -> ComposeBuild:
    """Read the path of a context, or a map."""
    item = replace(item, scope=replace(item.scope, problems=item.problems.of_builds))
    with item.problems.collect(item.place, item.path):
        return _BUILD(item) if isinstance(item.node.value, dict) else ComposeBuild(_context(item))
    return ComposeBuild()


def built_image_name(stack: str, service: str) -> str:
    """Return the name of the image of a service that has `build` and no `image`: STACK-SERVICE, as in Compose."""
    return re.sub(r"[^a-z0-9]{2,}", "-", f"{stack}-{service}".lower()).strip("._-")

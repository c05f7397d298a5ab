"""Stacks: the services, networks, secrets and configs that were made from the same stack files.

No object stands for a stack. Labels say what belongs to it, the same ones as with `docker stack`, so that a stack can be
changed by either command.
"""

from collections.abc import Mapping
from enum import Enum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from .containers import node_access
from .specs import NetworkSpec, ServiceSpec, StoredFileSpec
from .states import FileKind

NAMESPACE_LABEL: Final = "com.docker.stack.namespace"
"""Has the name of the stack."""

IMAGE_LABEL: Final = "com.docker.stack.image"
"""Has the image of a service as the stack file names it."""

MAKER_LABEL: Final = "covey.stack.made-by"
"""Is `compose` on all that `covey compose` has made."""

HOST_NETWORK: Final = "host-network"

GRANTS: Final = (HOST_NETWORK, *node_access.WORDS)
"""The kinds of access to nodes that `covey stack deploy --allow` can give to the keys of stack files."""


def stack_of(labels: Mapping[str, str]) -> str:
    """Return the name of the stack to which something belongs; empty if it belongs to none."""
    return labels.get(NAMESPACE_LABEL, "")


class StackMaker(Enum):
    """The command that made a stack. `docker stack deploy` and earlier releases count as `covey stack`."""

    STACK = "stack"
    COMPOSE = "compose"


def maker_of(labels: Mapping[str, str]) -> StackMaker:
    """Return which command made a part of a stack."""
    return StackMaker.COMPOSE if labels.get(MAKER_LABEL) == StackMaker.COMPOSE.value else StackMaker.STACK


def with_maker(labels: Mapping[str, str], maker: StackMaker) -> dict[str, str]:
    """Return the labels of a part of a stack that this command has made."""
    others = {key: value for key, value in labels.items() if key != MAKER_LABEL}
    return others if maker is StackMaker.STACK else {**others, MAKER_LABEL: maker.value}


def marked_service(spec: ServiceSpec, maker: StackMaker) -> ServiceSpec:
    """Return a service with the mark of its maker, which the volumes that it creates get as well."""
    container = spec.task.container
    mounts = tuple(
        replace(each, labels=with_maker(each.labels, maker)) if stack_of(each.labels) else each
        for each in container.mounts
    )
    task = replace(spec.task, container=replace(container, mounts=mounts))
    return replace(spec, labels=with_maker(spec.labels, maker), task=task)


def other_maker_text(stack: str, asking: StackMaker) -> str:
    """Say why a command leaves alone the stack of the other one."""
    if asking is StackMaker.COMPOSE:
        return (
            f"stack {stack} was made by `covey stack` or `docker stack`, not by `covey compose`; give this project "
            "another name with -p, or add --take-over if you mean that stack"
        )
    return (
        f"stack {stack} was made by `covey compose`; use that command, or another name, or "
        "`covey stack deploy` or `covey stack rm` with --take-over if you mean that stack"
    )


class NewFile(Struct, frozen=True):
    """A secret or config with its data."""

    spec: StoredFileSpec
    data: bytes

    def __repr__(self) -> str:
        """Leave out the data, because it can be secret."""
        return f"NewFile({self.spec.name}, {len(self.data)} bytes)"


class StackSpecs(Struct, frozen=True):
    """What a stack consists of. The external parts are names of what must exist already.

    A stack that another command than `maker` has made is refused, unless this one `takes_over`. `known_warnings` are
    digests of the harmless warnings of its files, which the next deploy then leaves out. `internal_networks` are
    the external ones that the files call internal.
    """

    networks: tuple[NetworkSpec, ...] = ()
    files: tuple[NewFile, ...] = ()
    services: tuple[ServiceSpec, ...] = ()
    external_networks: tuple[str, ...] = ()
    external_files: tuple[tuple[FileKind, str], ...] = ()
    external_volumes: tuple[str, ...] = ()
    maker: StackMaker = StackMaker.STACK
    takes_over: bool = False
    known_warnings: tuple[str, ...] = ()
    internal_networks: tuple[str, ...] = ()

"""Stacks: the services, networks, secrets and configs that were made from the same stack files.

No object stands for a stack. Labels say what belongs to it, the same ones as with `docker stack`, so that a stack can be
changed by either command.
"""

from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from .specs import NetworkSpec, ServiceSpec, StoredFileSpec
from .states import FileKind

NAMESPACE_LABEL: Final = "com.docker.stack.namespace"
"""Has the name of the stack."""

IMAGE_LABEL: Final = "com.docker.stack.image"
"""Has the image of a service as the stack file names it."""

HOST_NETWORK: Final = "host-network"

GRANTS: Final = (HOST_NETWORK,)
"""The kinds of access to nodes that `covey stack deploy --allow` can give to the keys of stack files."""


def stack_of(labels: Mapping[str, str]) -> str:
    """Return the name of the stack to which something belongs; empty if it belongs to none."""
    return labels.get(NAMESPACE_LABEL, "")


class NewFile(Struct, frozen=True):
    """A secret or config with its data."""

    spec: StoredFileSpec
    data: bytes

    def __repr__(self) -> str:
        """Leave out the data, because it can be secret."""
        return f"NewFile({self.spec.name}, {len(self.data)} bytes)"


class StackSpecs(Struct, frozen=True):
    """What a stack consists of. The external parts are names of what must exist already."""

    networks: tuple[NetworkSpec, ...] = ()
    files: tuple[NewFile, ...] = ()
    services: tuple[ServiceSpec, ...] = ()
    external_networks: tuple[str, ...] = ()
    external_files: tuple[tuple[FileKind, str], ...] = ()
    external_volumes: tuple[str, ...] = ()

"""Seccomp profiles, in the format of Docker and podman: which system calls a container may make."""

import msgspec
from msgspec import Struct

from covey import limits
from covey.errors import InvalidArgument

_ACTIONS = frozenset(
    f"SCMP_ACT_{name}" for name in "ALLOW ERRNO KILL KILL_PROCESS KILL_THREAD LOG TRACE TRAP".split()
)


class SeccompCondition(Struct, frozen=True):
    """When a rule applies: all conditions that are given must hold."""

    arches: tuple[str, ...] | None = None
    caps: tuple[str, ...] | None = None
    min_kernel: str | None = msgspec.field(default=None, name="minKernel")


class SeccompRule(Struct, frozen=True):
    """System calls, and what happens when a container makes them."""

    action: str
    names: tuple[str, ...] | None = None
    name: str | None = None
    args: tuple[dict[str, int | str], ...] | None = None
    includes: SeccompCondition | None = None
    excludes: SeccompCondition | None = None
    errno_ret: int | None = msgspec.field(default=None, name="errnoRet")


class ArchitectureMap(Struct, frozen=True):
    """An architecture, and others whose system calls it can make."""

    architecture: str
    sub: tuple[str, ...] | None = msgspec.field(default=None, name="subArchitectures")


class SeccompProfile(Struct, frozen=True):
    """The file's content. `architectures` are in force if there are any, else those of the node in `architecture_map`."""

    default_action: str = msgspec.field(name="defaultAction")
    syscalls: tuple[SeccompRule, ...]
    default_errno: int | None = msgspec.field(default=None, name="defaultErrnoRet")
    architecture_map: tuple[ArchitectureMap, ...] = msgspec.field(default=(), name="archMap")
    architectures: tuple[str, ...] = ()


def parse_profile(text: str) -> SeccompProfile:
    """Parse the profile of a service. Raises `InvalidArgument`, which says where the mistake is."""
    if len(text) > limits.seccomp_profile_chars_max:
        most = limits.seccomp_profile_chars_max
        raise InvalidArgument(
            f"the seccomp profile has {len(text)} characters, and the maximum is {most}; shorten it"
        )
    try:
        profile = msgspec.json.decode(text, type=SeccompProfile)
    except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
        raise InvalidArgument(
            f"the seccomp profile {text[:40]!r} cannot be used: {error}; write it as for Docker"
        ) from None
    for action in (profile.default_action, *(rule.action for rule in profile.syscalls)):
        if action not in _ACTIONS:
            raise InvalidArgument(
                f"the seccomp profile has the action {action!r}; use one of {', '.join(sorted(_ACTIONS))}"
            )
    return profile

"""The seccomp profile of a container: which system calls it may make.

A profile has conditions, such as "only with CAP_SYS_ADMIN", but the OCI specification needs one without them. So the
default profile is compiled once for each set of capabilities, and the result is kept: most containers have the same set.
"""

import ctypes
from collections.abc import Mapping, Sequence
from functools import cache, lru_cache

from covey.default_seccomp import default_profile
from covey.model.containers.seccomp import SeccompCondition, SeccompProfile, SeccompRule

_SCMP_NAMES = {
    "amd64": "SCMP_ARCH_X86_64",
    "arm64": "SCMP_ARCH_AARCH64",
    "arm": "SCMP_ARCH_ARM",
    "ppc64le": "SCMP_ARCH_PPC64LE",
    "s390x": "SCMP_ARCH_S390X",
    "riscv64": "SCMP_ARCH_RISCV64",
}


def compile_profile(
    profile: SeccompProfile, capabilities: Sequence[str], architecture: str, kernel: tuple[int, int]
) -> dict[str, object]:
    """The `linux.seccomp` object of an OCI specification for a container with `capabilities`.

    x32 (amd64 calls with 32-bit pointers) is left out, and so refused: hardly any kernel accepts such calls, no image
    makes them, and the larger filter would delay every container by 5 ms.
    """
    main = _SCMP_NAMES.get(architecture, "")
    sub = next((a.sub or () for a in profile.architecture_map if a.architecture == main), ())
    sub = tuple(each for each in sub if each != "SCMP_ARCH_X32")
    names = {architecture} | ({"x86"} if architecture == "amd64" else set[str]())
    caps = frozenset(capabilities)
    out: dict[str, object] = {"defaultAction": profile.default_action}
    if profile.default_errno is not None:
        out["defaultErrnoRet"] = profile.default_errno
    architectures: Sequence[str] = profile.architectures or ([main, *sub] if main else [])
    if architectures:
        out["architectures"] = architectures
    out["syscalls"] = [
        _compiled(rule, architectures)
        for rule in profile.syscalls
        if _included(rule.includes, names, caps, kernel) and not _excluded(rule.excludes, architecture, caps)
    ]
    return out


def _included(
    when: SeccompCondition | None, names: set[str], caps: frozenset[str], kernel: tuple[int, int]
) -> bool:
    if when is None:
        return True
    if when.min_kernel:
        major, minor = when.min_kernel.split(".")[:2]
        if kernel < (int(major), int(minor)):
            return False
    return not (when.arches and not names & set(when.arches)) and caps >= set(when.caps or ())


def _excluded(when: SeccompCondition | None, architecture: str, caps: frozenset[str]) -> bool:
    return when is not None and (architecture in (when.arches or ()) or bool(caps & set(when.caps or ())))


def _compiled(rule: SeccompRule, architectures: Sequence[str]) -> dict[str, object]:
    names: Sequence[str] = rule.names or (rule.name or "",)
    if architectures:
        names = highest_first(names, architectures[-1])
    out: dict[str, object] = {"names": names, "action": rule.action}
    if rule.args:
        out["args"] = rule.args
    if rule.errno_ret is not None:
        out["errnoRet"] = rule.errno_ret
    return out


@cache
def compile_default(
    capabilities: tuple[str, ...], architecture: str, kernel: tuple[int, int], *, strict: bool
) -> Mapping[str, object]:
    """As `compile_profile`, for the default profile."""
    return compile_profile(default_profile(strict=strict), capabilities, architecture, kernel)


def highest_first(names: Sequence[str], architecture: str) -> Sequence[str]:
    """Sort system calls by their numbers on an architecture (`SCMP_ARCH_X86`); without libseccomp, leave them as is.

    The OCI runtime has libseccomp compile the profile anew for each container. That inserts each call into a list that is
    sorted by number, and searches the place from the lowest one. If the highest come first, the filter is the same to the
    byte, and a container starts with 2 ms less of processor time.
    """
    library = _libseccomp()
    if library is None:
        return names
    return sorted(names, key=lambda name: -_number(library, architecture, name))


@cache
def _libseccomp() -> ctypes.CDLL | None:
    try:
        library = ctypes.CDLL("libseccomp.so.2")
    except OSError:  # the OCI runtime may have its own inside
        return None
    library.seccomp_arch_resolve_name.restype = ctypes.c_uint32
    library.seccomp_syscall_resolve_name_arch.argtypes = (ctypes.c_uint32, ctypes.c_char_p)
    return library


@lru_cache(maxsize=4096)
def _number(library: ctypes.CDLL, architecture: str, name: str) -> int:
    token = library.seccomp_arch_resolve_name(architecture.removeprefix("SCMP_ARCH_").lower().encode())
    return int(library.seccomp_syscall_resolve_name_arch(token, name.encode()))

"""The seccomp profile of containers and build steps that name none.

Its source is the file that podman, CRI-O and buildah share. That lets everybody make namespaces, and so reach the
kernel's code for mounts and firewalls. Strict confinement takes away what Docker's default profile refuses.
"""

import errno
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import msgspec
from msgspec.structs import replace

from covey.errors import Unavailable
from covey.model.containers.seccomp import SeccompCondition, SeccompProfile, SeccompRule

PROFILE = Path("/usr/share/containers/seccomp.json")

_ALLOW, _ERRNO = "SCMP_ACT_ALLOW", "SCMP_ACT_ERRNO"
_ADMIN = ("CAP_SYS_ADMIN",)
_NEEDS: dict[tuple[str, ...], str] = {
    (): "keyctl pivot_root readdir sigaction signal sigpending sigsuspend",  # the last five are obsolete
    _ADMIN: "fsconfig fsmount fsopen fspick mount mount_setattr move_mount open_tree setns umount umount2 unshare",
    (*_ADMIN, "CAP_SYSLOG"): "syslog",
    ("CAP_SYS_BOOT",): "reboot",
    ("CAP_SYS_NICE",): "get_mempolicy mbind set_mempolicy",
    ("CAP_SYS_PTRACE",): "pidfd_getfd",
}
"""System calls by the capabilities of which they need one."""
_NEW_USER = 1 << 28  # a flag of clone(2). For the other namespaces, the kernel itself demands SYS_ADMIN
_S390 = ("s390", "s390x")  # there, the flags are the second argument
_AF_ALG = 38  # AF_VSOCK is 40


@cache
def default_profile(*, strict: bool) -> SeccompProfile:
    """Return the profile. Raises `Unavailable` if the file cannot be used."""
    try:
        installed = msgspec.json.decode(PROFILE.read_bytes(), type=SeccompProfile)
    except (OSError, msgspec.DecodeError) as error:
        raise Unavailable(
            f"the seccomp profile {PROFILE} cannot be used ({error}); install the package "
            "golang-github-containers-common, or run the service without seccomp"
        ) from error
    return _restricted(installed) if strict else installed


def _restricted(profile: SeccompProfile) -> SeccompProfile:
    """Replace all rules for some calls by ours. Of two rules that apply, libseccomp might take either."""
    ours = (*_capability_rules(), *_clone_rules(), *_socket_rules())
    replaced = {name for rule in ours for name in rule.names or ()}
    theirs = (
        replace(
            rule, name=None, names=tuple(n for n in rule.names or (rule.name or "",) if n not in replaced)
        )
        for rule in profile.syscalls
    )
    return replace(profile, syscalls=(*(rule for rule in theirs if rule.names), *ours))


def _capability_rules() -> Iterator[SeccompRule]:
    for capabilities, text in _NEEDS.items():
        names = tuple(text.split())
        yield SeccompRule(_ERRNO, names, excludes=SeccompCondition(caps=capabilities), errno_ret=errno.EPERM)
        for each in capabilities:
            yield SeccompRule(_ALLOW, names, includes=SeccompCondition(caps=(each,)))


def _clone_rules() -> Iterator[SeccompRule]:
    """The flags of clone3 are in memory, which a filter cannot read. After ENOSYS, C libraries use clone."""
    admin = SeccompCondition(caps=_ADMIN)
    yield SeccompRule(_ALLOW, ("clone", "clone3"), includes=admin)
    yield SeccompRule(_ERRNO, ("clone3",), excludes=admin, errno_ret=errno.ENOSYS)
    for index, includes, excludes in (
        (0, None, replace(admin, arches=_S390)),
        (1, SeccompCondition(arches=_S390), admin),
    ):
        rule = SeccompRule(_ALLOW, ("clone",), includes=includes, excludes=excludes)
        yield replace(rule, args=_argument(index, "MASKED_EQ", _NEW_USER))
        args = _argument(index, "MASKED_EQ", _NEW_USER, _NEW_USER)
        yield replace(rule, action=_ERRNO, args=args, errno_ret=errno.EPERM)


def _socket_rules() -> Iterator[SeccompRule]:
    """The rare families after AF_ALG go with it: a rule for each would add 3 ms to every start.

    One that allows all above some number would not do. The filter compares 64 bits, and the kernel reads 32.
    """
    yield SeccompRule(_ALLOW, ("socket",), args=_argument(0, "LT", _AF_ALG))
    yield SeccompRule(_ERRNO, ("socket",), args=_argument(0, "GE", _AF_ALG), errno_ret=errno.EPERM)


def _argument(index: int, comparison: str, value: int, second: int = 0) -> tuple[dict[str, int | str]]:
    return ({"index": index, "value": value, "valueTwo": second, "op": f"SCMP_CMP_{comparison}"},)

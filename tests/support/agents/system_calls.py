"""An image whose command makes harmless system calls, and prints their errors. Most have invalid arguments."""

import errno
import struct
from pathlib import Path

from agent.runtime.oci.seccomp import _libseccomp
from devcluster.images.oci_layout import LayerEntry, copied, libraries, text

_NEW_USER_AND_INVALID = 0x10000000 | 0x200  # the kernel refuses CLONE_NEWUSER with CLONE_FS
CALLS: dict[str, tuple[int, ...]] = {
    "unshare": (0,),
    "clone": (_NEW_USER_AND_INVALID,),
    "clone3": (0, 0),
    "socket inet": (2, 1, 0),
    "socket netlink": (16, 3, 0),
    "socket alg": (38, 0xFF, 0),
    "socket vsock": (40, 0xFF, 0),
    "socket xdp": (44, 0xFF, 0),
    "socket alg+2^32": (38 + (1 << 32), 0xFF, 0),
    "personality": (0xFFFFFFFF,),
    **dict.fromkeys(
        (
            "setns mount umount2 pivot_root fsopen fsconfig fsmount fspick move_mount open_tree mount_setattr keyctl "
            "add_key request_key bpf perf_event_open fanotify_init userfaultfd io_uring_setup open_by_handle_at "
            "name_to_handle_at syslog reboot mbind get_mempolicy set_mempolicy move_pages pidfd_getfd kcmp ptrace "
            "process_vm_readv vmsplice io_pgetevents quotactl sethostname chroot swapoff init_module clock_settime"
        ).split(),
        (-1,) * 6,
    ),
}
COMMAND = ("perl", "/calls.pl")
_PERL = Path("/usr/bin/perl")


def layer() -> list[LayerEntry]:
    library = _libseccomp()
    assert library is not None
    lines = []
    for name, arguments in CALLS.items():
        number = library.seccomp_syscall_resolve_name(name.split()[0].encode())
        assert number >= 0, name
        lines.append(
            f'printf "%s=%d\\n", "{name}", syscall({number}, {str(list(arguments))[1:-1]}) < 0 ? $! : 0;\n'
        )
    return [copied("bin/perl", _PERL), *libraries(_PERL), text("calls.pl", "".join(lines))]


def errors(lines: list[str]) -> dict[str, str]:
    """The names of the errors that `COMMAND` has printed, by call."""
    found = {
        name: errno.errorcode.get(int(code), "none") for name, code in (each.split("=") for each in lines)
    }
    assert found.keys() == CALLS.keys()
    return found


def socketcall_program(family: int) -> bytes:
    """A program for i386 that makes a socket by socketcall(2), and exits with the error's number, or with 0."""
    code = bytes.fromhex(
        f"6a00 6a05 6a{family:02x} 89e1"  # on the stack: protocol, SOCK_SEQPACKET, family
        "bb01000000 b866000000 cd80"  # socketcall(SYS_SOCKET, stack)
        "31db 85c0 7902 29c3"  # ebx = eax < 0 ? -eax : 0
        "b801000000 cd80"  # exit(ebx)
    )
    base, start = 0x8048000, 52 + 32
    header = struct.pack("<16s2H5I6H", b"\x7fELF\1\1\1", 2, 3, 1, base + start, 52, 0, 0, 52, 32, 1, 0, 0, 0)
    size = start + len(code)
    return header + struct.pack("<8I", 1, 0, base, base, size, size, 5, 0x1000) + code

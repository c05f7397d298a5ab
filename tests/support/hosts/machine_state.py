"""The kernel settings and devices of this machine, which test hosts must not change."""

import re
import stat
from contextlib import suppress
from pathlib import Path

_SETTINGS = ("proc/sys/**/*", "sys/module/*/parameters/*", "sys/kernel/mm/transparent_hugepage/*")
# What the kernel changes itself, and what other tests change that may run at the same time.
_VOLATILE = re.compile(
    r"ns_last_pid|tainted|stat_refresh|perf_event_max_sample_rate|tcp_fastopen_key|/nf_log/"
    r"|/(conf|neigh)/(?!all/|default/)|/neigh/default/gc_thresh|^/dev/loop\d"
)


def machine_state() -> dict[str, object]:
    """Return the values of the writable settings, and the numbers, modes and owners of devices, by path."""
    state = dict[str, object]()
    for path in (each for pattern in (*_SETTINGS, "dev/*", "dev/net/*") for each in Path("/").glob(pattern)):
        if _VOLATILE.search(str(path)):
            continue
        with suppress(OSError):  # some settings can only be written
            found = path.lstat()
            if found.st_rdev:
                state[str(path)] = found.st_rdev, found.st_mode, found.st_uid, found.st_gid
            elif stat.S_ISREG(found.st_mode) and found.st_mode & stat.S_IWUSR:
                state[str(path)] = path.read_bytes()
    assert {"/proc/sys/kernel/pid_max", "/dev/null"} <= state.keys()
    return state

"""Python runs this first if its folder is on PYTHONPATH. It gives a dev node a clock of its own: see `expiry.py`.

The file `clock` beside coveyd's configuration says by how many seconds it is ahead. TLS handshakes, which read the
clock in C, keep the true time.
"""

import os
import sys
import time
from pathlib import Path

_VARIABLE = "COVEY_TEST_CLOCK"
_true_ns = time.time_ns


def _time_ns() -> int:
    try:
        return _true_ns() + int(Path(os.environ[_VARIABLE]).read_text()) * 1_000_000_000
    except FileNotFoundError:
        return _true_ns()


if sys.orig_argv[-1].endswith("/coveyd.toml"):
    os.environ[_VARIABLE] = str(Path(sys.orig_argv[-1]).with_name("clock"))  # its processes inherit that
if _VARIABLE in os.environ:
    time.time_ns = _time_ns
    time.time = lambda: _time_ns() / 1e9

"""Ctrl-C while the `covey` command is still being imported."""

import subprocess
import sys

_INTERRUPTED_IMPORT = """
import sys

class Interrupt:
    def find_spec(self, name, path=None, target=None):
        if name == "click":
            raise KeyboardInterrupt

sys.meta_path.insert(0, Interrupt())
from cli.__main__ import main
main(["service", "ls"])
"""


def test_ctrl_c_during_the_imports_shows_no_traceback() -> None:
    command = [sys.executable, "-c", _INTERRUPTED_IMPORT]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout, done.stderr) == (130, "", "")

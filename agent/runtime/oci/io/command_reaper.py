"""Is the parent of a command in a container, and ends with its exit code: `python -I -S command_reaper.py PID_FILE ARGV`.

ARGV is the OCI runtime's `exec --detach`. Only so does the runtime hand over the command's streams or terminal as they
are; else it copies between them and its own, changes line ends, and waits for whoever else has them open. But then
nobody learns how the command ends, unless its orphan is adopted (PR_SET_CHILD_SUBREAPER, prctl(2)). The agent cannot do
that, as it would adopt every conmon too. This imports nothing but the standard library, and so starts fast.
"""

import ctypes
import os
import signal
import sys

_PR_SET_CHILD_SUBREAPER = 36


def main(pid_file: str, argv: list[str]) -> int:
    """Run the OCI runtime, and wait for the command. Returns the runtime's exit code if it fails, else the command's."""
    if ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0))):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    # Python ignores these two, and the command would inherit that.
    runtime = os.posix_spawn(argv[0], argv, os.environ, setsigdef=(signal.SIGPIPE, signal.SIGXFSZ))
    os.closerange(0, 3)  # the streams end when the command closes them
    status = os.waitpid(runtime, 0)[1]
    if status == 0:
        with open(pid_file, encoding="ascii") as file:
            command = int(file.read())
        ended = 0
        while ended != command:  # helpers of the runtime may be adopted, too
            ended, status = os.wait()
    code = os.waitstatus_to_exitcode(status)
    return code if code >= 0 else 128 - code


if __name__ == "__main__":
    os._exit(main(sys.argv[1], sys.argv[2:]))

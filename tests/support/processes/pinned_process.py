"""Names a running process as the agent's records do."""

from pathlib import Path

from covey.io.netns import PinnedProcess


def pin_process(pid: int) -> PinnedProcess:
    """Return the process that has this pid now, with its start time (field 22 in proc(5))."""
    return PinnedProcess(pid, int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[19]))

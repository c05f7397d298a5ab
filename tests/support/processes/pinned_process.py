"""Names a running process as the agent's records do."""

from covey.io.netns import PinnedProcess
from covey.io.process import stat_after_name


def pin_process(pid: int) -> PinnedProcess:
    """Return the process that has this pid now, with its start time (field 22 in proc(5))."""
    return PinnedProcess(pid, int(stat_after_name(pid)[19]))

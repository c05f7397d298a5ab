"""Tests the displays of progress in a terminal, through a pipe, and quiet."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.commands.terminal_session import in_terminal

SCRIPT = """
import sys
from cli.app import print_warnings
from cli.show.convergence import Convergence, SlotProgress
from cli.show.progress_display import ProgressDisplay
from cli.show.stack_progress import ServiceLine, StackDisplay
from cli.show.transfer_progress import ImageDisplay, MoveDisplay
from covey.client.image_loads import BlobProgress
from covey.client.volume_moves import MoveStep
from covey.model.states import TaskState

quiet = "quiet" in sys.argv
waiting = Convergence((SlotProgress("1", TaskState.PENDING, False, "no node"),), 1, False)
done = Convergence((SlotProgress("1", TaskState.RUNNING, True),), 1, True)
with ProgressDisplay(quiet) as service:
    service.show(waiting, 0)
    print_warnings(["data is awaited"])
    for state in (waiting, done):
        service.show(state, 0)
with StackDisplay(quiet) as stack, ServiceLine(stack, "web") as line:
    for state in (waiting, waiting, done):
        line.show(state, 0)
with MoveDisplay(quiet) as move:
    for step in (MoveStep("Stopping"), MoveStep("Stopping"), MoveStep("Copying", 1000, 5000)):
        move.show(step)
with ImageDisplay(quiet) as image:
    image.show(BlobProgress("Sending", 1000, 5000))
    image.show(BlobProgress("Sending", warning="one platform"))
    print("data")
print("end")
"""
LINES = [
    "overall progress: 0 out of 1 tasks",
    "task 1: no node",
    "overall progress: 1 out of 1 tasks",
    'web: 0 of 1 tasks ready, "no node"',
    "web: 1 of 1 tasks ready",
    "Stopping",
    "Copying: 1kB of about 5kB",
]
TERMINAL = {"TERM": "xterm", "NO_COLOR": "1"}


def left_on_screen(written: str) -> list[str]:
    """Return the lines that a terminal shows after this output, which may move up and erase lines."""
    lines, row = [""], 0
    for piece in re.split(r"(\n|\x1b\[[0-9;?]*[A-Za-z])", written.replace("\r", "")):
        if piece == "\n":
            row += 1
            lines += [""] * (row == len(lines))
        elif piece == "\x1b[1A":
            row -= 1
        elif piece == "\x1b[2K":
            lines[row] = ""
        elif not piece.startswith("\x1b"):
            lines[row] += piece
    return [line.strip() for line in lines if line.strip()]


@pytest.mark.parametrize(("mode", "lines"), [("lines", LINES), ("quiet", [])])
def test_a_pipe_gets_each_change_once_and_warnings_even_if_quiet(mode: str, lines: list[str]) -> None:
    argv, environment = [sys.executable, "-c", SCRIPT, mode], {"PATH": os.environ["PATH"]}
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=60)
    assert done.stderr == "Warning: data is awaited\nWarning: one platform\n"
    assert done.stdout.splitlines() == [*lines, "data", "end"]


def test_a_terminal_keeps_the_warnings_and_the_last_state_of_a_service() -> None:
    with in_terminal([sys.executable, "-c", SCRIPT.replace('print("data")', "")], TERMINAL) as terminal:
        written = terminal.expect("end\r\n")
        assert terminal.end() == 0
    for drawn in ("0 of 1 services are ready", "Copying: 1kB of about 5kB", "Sending: 1kB of 5kB"):
        assert drawn in written
    assert left_on_screen(written) == [
        "Warning: data is awaited",
        "overall progress: 1 out of 1 tasks",
        "1/1: [========================] running",
        "Warning: one platform",
    ]


def test_redirected_output_gets_lines_while_stderr_is_redrawn(tmp_path: Path) -> None:
    argv = ["sh", "-c", '"$0" -c "$1" >"$2"', sys.executable, SCRIPT, str(tmp_path / "out")]
    with in_terminal(argv, TERMINAL) as terminal:
        terminal.expect("Sending: 1kB of 5kB")
        assert terminal.end() == 0
    assert (tmp_path / "out").read_text().splitlines() == [*LINES, "data", "end"]


def test_a_terminal_that_cannot_redraw_gets_lines() -> None:
    with in_terminal([sys.executable, "-c", SCRIPT], {"TERM": "dumb"}) as terminal:
        written = terminal.expect("end\r\n")
    assert [line for line in written.splitlines() if not line.startswith("Warning")] == [*LINES, "data"]

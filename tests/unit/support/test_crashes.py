"""A crash of a daemon fails the test during which it happened, and its logs are kept."""

import os
from pathlib import Path

import pytest

from tests.support.clusters.node_log import NodeLog
from tests.support.runs.inner_run import run_pytest

COVEYD = "2026-01-31T12:00:00.000Z coveyd  INFO    node.processes:"
NO_PROCESS = 2**22 + 1
UNRETRIEVED = (
    "T manager ERROR   asyncio: Task exception was never retrieved: /{}/manager/leadership/leader_term.py\n"
    "    Traceback (most recent call last):\n    covey.errors.{}: a"
)
TESTS = """
import pathlib, pytest
from tests.support.clusters import crashes

LOG = pathlib.Path("cluster/m1.log").absolute()

def log(text):
    with LOG.open("a") as file:
        print(text, file=file)

@pytest.fixture(scope="module", autouse=True)
def cluster():
    LOG.parent.mkdir()
    log("the first line")
    crashes.watch(LOG.parent, "*.log")
    yield
    log("dns (9) was killed by SIGSEGV")
    crashes.release(LOG.parent)
    LOG.unlink()

@pytest.mark.may_crash("manager")
def test_declared():
    log("manager (7) exited with code 1")

@pytest.mark.may_crash("manager")
def test_guilty():
    log("agent (8) exited with code 1")

def test_innocent():
    pass

def test_last():
    pass
"""


@pytest.mark.parametrize(
    ("text", "crash"),
    [
        (f"T agent   ERROR   agent: no lock\n{COVEYD} agent (7) exited with code 1", "no lock"),
        (f"{COVEYD} agent (7) exited with code 0", "code 0"),
        (f"{COVEYD} stopping agent (7)\n{COVEYD} agent (7) exited with code 0", ""),
        (f"{COVEYD} stopping agent (7)\n{COVEYD} agent (7) was killed by SIGKILL", "SIGKILL"),
        (f"covey dev: sending SIGKILL to 6 7\n{COVEYD} dns (7) was killed by SIGKILL", ""),
        (f"covey dev: sending SIGKILL to 77\n{COVEYD} dns (7) was killed by SIGKILL", "SIGKILL"),
        ("T agent   ERROR   a: b\n    Traceback (most recent call last):\n    KeyError: 1", "KeyError"),
        ("Traceback (most recent call last):\n  File 'a'\nImportError: b", "ImportError"),
        (UNRETRIEVED.format("released", "NotLeader"), ""),
        (UNRETRIEVED.format("released", "Bug"), "Bug"),
        (UNRETRIEVED.format("checkout", "NotLeader"), "NotLeader"),
        (f"covey dev: started coveyd ({NO_PROCESS})\ncoveyd: bad settings", "bad settings"),
        (f"covey dev: started coveyd ({NO_PROCESS})\ncovey dev: sending SIGTERM to {NO_PROCESS}", ""),
        ("covey dev: started coveyd (7)\ncovey dev: started coveyd (SELF)", "coveyd (7) has exited"),
    ],
)
def test_what_is_a_crash(tmp_path: Path, text: str, crash: str) -> None:
    (file := tmp_path / "log").write_text(text.replace("SELF", str(os.getpid())) + "\n")
    assert [crash in each for each in NodeLog(file).new_crashes()] == ([True] if crash else [])


def test_a_crash_fails_only_its_own_test_and_the_whole_log_is_kept(tmp_path: Path) -> None:
    done = run_pytest(tmp_path, test_a=TESTS)
    assert " 1 failed, 3 passed, 1 error in " in done.stdout
    for name in ("guilty", "last"):
        (kept,) = tmp_path.glob(f"build/logs/test_a-test_{name}-*/cluster/m1.log")
        assert kept.read_text().startswith("the first line")

"""`make everything`, with the real pytest on a small checkout."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from devcluster.paths import CHECKOUT
from tests.everything.journal import Cause, Entry, Result, digest
from tests.everything.parts import everything, nightly, vm
from tests.everything.results import FAILED, NEEDS_CAUSE, NOT_RUN, PASSED, files_of, problems
from tests.support.runs.campaign import in_campaign
from tests.support.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.programs
COMMIT = "git add -A && git -c user.name=t -c user.email=t@example.test commit -qm x"
MAIN = """
from tests.everything.__main__ import main
from tests.everything.parts import ALONE, Part, Plan
parts = [Part("first", ["first"]), Part("last", ["last"], queue=ALONE)]
raise SystemExit(main({"everything": lambda seed: Plan(parts)}))
"""
# What a test does is in a file outside the checkout, so that it can change on the same code.
TEST = """
import os, pathlib, pytest, time
def test(request):
    with open("../ran", "a") as ran:
        print(request.path.stem[-1], os.environ["COVEY_E2E_SEED"], file=ran)
    exec(pathlib.Path("..", request.path.stem[-1]).read_text())
"""


class Checkout:
    """The files a and b are one batch, and c and d a later one."""

    def __init__(self, outside: Path) -> None:
        self.outside, self.root = outside, outside / "checkout"
        for name in ("first/test_a", "first/test_b", "last/test_c", "last/test_d"):
            (file := self.root / f"tests/{name}.py").parent.mkdir(parents=True, exist_ok=True)
            file.write_text(TEST)
        (self.root / "pytest.ini").write_text("[pytest]\naddopts = -p pytest_timeout\ntimeout = 100\n")
        (self.root / ".gitignore").write_text("build\n__pycache__\n")
        self.shell(f"git init -q && {COMMIT}")

    def shell(self, script: str) -> None:
        subprocess.run(["sh", "-c", script], cwd=self.root, check=True)

    def start(self, *options: str, **bodies: str) -> subprocess.Popen[str]:
        for name in (*"abcd", "ran"):
            (self.outside / name).write_text(bodies.get(name, ""))
        variables = {"PYTHONPATH": str(CHECKOUT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
        return subprocess.Popen(
            [sys.executable, "-c", MAIN, "everything", *options],
            cwd=self.root,
            env={"PATH": os.environ["PATH"], "PYTEST_VERSION": pytest.__version__, **variables},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def run(self, *options: str, **bodies: str) -> tuple[int, str]:
        """Return the exit code, and the files that ran."""
        with self.start(*options, **bodies) as process:
            self.output = process.communicate(timeout=3 * TIMEOUT_S)[0]
        print(self.output)
        assert "Traceback" not in self.output
        return process.returncode, "".join(self.seeds())

    def seeds(self) -> dict[str, str]:
        return dict(line.split() for line in (self.outside / "ran").read_text().splitlines())


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


@pytest.mark.parametrize("number", [signal.SIGKILL, in_campaign(signal.SIGINT)])
def test_a_killed_run_keeps_its_seed_its_passes_and_its_failures(checkout: Checkout, number: int) -> None:
    with checkout.start(c="assert False", d="time.sleep(100)") as process:
        seed = wait_until("the last file", lambda: checkout.seeds().get("d"))
        process.send_signal(number)
        process.communicate(timeout=TIMEOUT_S)
    assert process.returncode
    assert checkout.run("--file=tests/last/test_c.py", "--cause=planted") == (0, "cd")
    assert checkout.seeds()["d"] == seed


@pytest.mark.campaign
def test_a_committed_journal_resumes_in_a_clone_and_is_no_fix(checkout: Checkout) -> None:
    assert checkout.run("--minutes=0") == (1, "")
    assert checkout.run(a="assert False") == (1, "abcd")
    checkout.shell(f"{COMMIT} && git clone -q . ../clone")
    checkout.root = checkout.outside / "clone"
    assert checkout.run() == (1, "a")
    assert "FILE=tests/first/test_a.py CAUSE=" in checkout.output
    assert checkout.run("--file=tests/first/test_b.py", "--cause=the wrong file") == (1, "")
    assert checkout.run("--file=tests/first/test_a.py", "--cause=planted") == (0, "")


@pytest.mark.campaign
@pytest.mark.parametrize(
    "body",
    ["request.session.addfinalizer(lambda: 1 / 0)", "os._exit(3)", "os._exit(0)", "pytest.exit('', 0)"],
)
def test_a_batch_that_ends_badly_is_repeated_whole(checkout: Checkout, body: str) -> None:
    assert checkout.run(b=body) == (1, "abcd")
    checkout.shell(f"touch fix && {COMMIT}")
    assert checkout.run() == (0, "ab")


@pytest.mark.campaign
def test_results_belong_to_a_commit_whose_tests_can_be_collected(checkout: Checkout) -> None:
    assert checkout.run(a="pathlib.Path('tests/last/test_e.py').write_text('(')") == (1, "ab")
    assert "has changed during the run" in checkout.output
    assert checkout.run() == (1, "")
    assert "commit these changes first" in checkout.output
    checkout.shell(COMMIT)
    assert checkout.run() == (1, "")
    assert "SyntaxError" in checkout.output


def result(code: str, failure: str = "") -> Result:
    return Result("part", "file", "commit", code, failure=failure, tests=digest(["a"]), passed=1)


PASS, FAIL, FIXED, CAUSE = result("old"), result("old", "a"), result("new"), Cause("file", "why")


@pytest.mark.parametrize(
    ("entries", "tests", "state"),
    [
        ([PASS], "ab", NOT_RUN),
        ([FAIL, CAUSE], "a", FAILED),
        ([FAIL, FIXED], "a", PASSED),
        ([FAIL, PASS, FIXED], "a", NEEDS_CAUSE),
        ([FAIL, PASS, CAUSE], "a", PASSED),
        ([FAIL, CAUSE, FAIL, PASS], "a", NEEDS_CAUSE),
        ([FAIL], "", NEEDS_CAUSE),
    ],
)
def test_what_clears_a_failure(entries: list[Entry], tests: str, state: str) -> None:
    (file,) = files_of({"part": {"file": list(tests)}}, entries)
    assert (file.state, not problems([file])) == (state, state == PASSED)


def test_each_folder_of_tests_is_in_a_plan() -> None:
    planned = {path for plan in (everything, nightly, vm) for part in plan(1).parts for path in part.paths}
    folders = {file.relative_to(CHECKOUT).parts[1] for file in CHECKOUT.glob("tests/**/test_*.py")}
    assert folders - planned == {"bench"}
    assert [path for path in planned if not (CHECKOUT / "tests" / path).exists()] == []

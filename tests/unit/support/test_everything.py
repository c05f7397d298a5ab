"""`make everything`, on a small checkout whose tests note each of their runs."""

import subprocess
import sys
from pathlib import Path

import pytest

from devcluster.paths import CHECKOUT
from tests.everything.__main__ import Run
from tests.everything.results import Results, identify

pytestmark = pytest.mark.programs
MAKEFILE = f"""
PYTEST = PYTEST_DISABLE_PLUGIN_AUTOLOAD=1 PYTHONPATH={CHECKOUT} {sys.executable} -B -m pytest -p no:cacheprovider
vm:
\t@$(PYTEST) -x
clients:
\t@$(PYTEST)
sim:
\t@echo $$COVEY_SIM_FIRST >>../ran; echo "$$COVEY_SIM_RUNS of $$COVEY_SIM_RUNS seeds from 1 on passed"
test:
\t@echo "===== 7 passed, 1 skipped in 1.50s ====="; test -e mended
"""


def commit(checkout: Path, files: dict[str, str]) -> str:
    for name, text in files.items():
        (checkout / name).parent.mkdir(parents=True, exist_ok=True)
        (checkout / name).write_text(text)
    git = "git -c user.name=t -c user.email=t@example.test"
    subprocess.run(["sh", "-c", f"git init -q && git add -A && {git} commit -qm x"], cwd=checkout, check=True)
    return identify(checkout)[0]


def noting(name: str, then: str = "pass") -> dict[str, str]:
    return {
        f"test_{name}.py": f"import os\ndef test():\n  print('{name}', file=open('../ran', 'a'))\n  {then}\n"
    }


def run(checkout: Path, part: str, *again: str) -> list[str]:
    """Return what has run."""
    (ran := checkout.with_name("ran")).write_text("")
    everything = Run(checkout, Results(checkout.with_name("results.jsonl")))
    for pattern in again:
        everything.ask_again(pattern)
    everything.run(part)
    assert everything.report() == 1, "the other parts have not run"
    return ran.read_text().split()


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    readme = "# A\n## Figures\n1 s\n## More\n"
    commit(
        tmp_path / "a", {"Makefile": MAKEFILE, "README.md": readme, "docs/reference/performance.md": "1 s"}
    )
    return tmp_path / "a"


def test_it_goes_on_by_file_and_repeats_a_failure_only_after_a_mend(
    checkout: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    files = noting("a") | noting("b", "assert False") | noting("c") | noting("e", "os.kill(os.getpid(), 9)")
    first = commit(checkout, files)
    assert run(checkout, "vm") == ["a", "b", "c", "e"], (
        "the failure of b has not kept the others from running"
    )
    assert f"| **vm test_b.py** | {first} | 1 | 0 | 1 | 0 |" in capsys.readouterr().out
    assert run(checkout, "vm") == []
    with pytest.raises(SystemExit, match=r"vm test_b.py.* failed on this code"):
        run(checkout, "vm", "vm")
    capsys.readouterr()
    second = commit(checkout, noting("b") | noting("d") | noting("e"))
    assert run(checkout, "vm", "vm test_c*") == ["b", "c", "d", "e"]
    told = capsys.readouterr().out
    assert f"| vm | {first} | 1 | 1 | 0 | 0 |" in told
    assert f"| vm | {second} | 4 | 4 | 0 | 0 |" in told
    assert f"The code has changed since {first}" in told


def test_the_log_says_why_a_test_has_failed_although_the_run_is_killed(checkout: Path) -> None:
    made = commit(checkout, noting("a", "raise KeyError(6 * 7)") | noting("b", "os.kill(os.getpid(), 9)"))
    run(checkout, "clients")
    assert "KeyError: 42" in checkout.with_name(f"clients-{made}.log").read_text()


def test_a_target_that_fails_after_its_tests_has_failed(
    checkout: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run(checkout, "test")
    assert "| 1 | 7 | 1 | 1 |" in capsys.readouterr().out
    commit(checkout, {"mended": ""})
    run(checkout, "test")
    assert "| 1 | 7 | 0 | 1 |" in capsys.readouterr().out


def test_seeds_are_new_and_run_once(checkout: Path, capsys: pytest.CaptureFixture[str]) -> None:
    firsts = [int(each) for each in run(checkout, "sim")]
    assert firsts == list(range(firsts[0], firsts[0] + 3000, 500))
    assert firsts[0] >= 1_000_000
    assert "| 6 | 3000 | 0 | 0 |" in capsys.readouterr().out
    commit(checkout, {"other": ""})
    assert run(checkout, "sim") == []
    assert run(checkout, "sim", "sim") == [str(each) for each in firsts]


def test_only_figures_may_differ_in_the_same_code(checkout: Path) -> None:
    code = identify(checkout)[1]
    figures = {"README.md": "# A\n## Figures\n2 s\n## More\n", "docs/reference/performance.md": "2 s"}
    (checkout / "README.md").write_text(figures["README.md"])
    assert identify(checkout)[1] == code
    commit(checkout, figures)
    assert identify(checkout)[1] == code
    commit(checkout, {"README.md": "# B\n## Figures\n2 s\n## More\n"})
    assert identify(checkout)[1] != code
    (checkout / "new.py").touch()
    with pytest.raises(SystemExit, match=r"commit these changes first:\n.*new.py"):
        identify(checkout)

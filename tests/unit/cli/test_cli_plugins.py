"""Commands of other packages keep their names, also those that Covey has given to new commands since."""

import re
import subprocess
import sys
from pathlib import Path
from zipfile import ZipFile

import click
import pytest

from cli.app import OK, run_command

NAMES = ("dashboard", "inspect", "run", "build", "compose", "load", "container", "service", "images")
FILES = {
    "guest-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: guest\nVersion: 1\n",
    "guest-1.dist-info/entry_points.txt": "[covey.commands]\n"
    + "".join(f"{name} = {__name__}:guest\n" for name in NAMES),
}


@click.command()
@click.argument("words", nargs=-1)
def guest(words: tuple[str, ...]) -> None:
    """A guest's help."""
    click.echo(" ".join(("guest", *words)))


@pytest.fixture(autouse=True, params=["folder", "archive"])
def installed(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with ZipFile(tmp_path / "archive", "w") as archive:
        for name, text in FILES.items():
            archive.writestr(name, text)
        archive.extractall(tmp_path / "folder")
    monkeypatch.setattr(sys, "path", [*sys.path, str(tmp_path / request.param)])


def printed(words: str, capsys: pytest.CaptureFixture[str]) -> str:
    assert run_command(words.split()) == OK
    return capsys.readouterr().out


def test_a_plugin_wins_over_a_new_command(capsys: pytest.CaptureFixture[str]) -> None:
    for name in NAMES[:-2]:
        assert printed(f"{name} stop web", capsys) == "guest stop web\n"
        assert "A guest's help" in printed(f"help {name}", capsys)


def test_what_covey_had_first_stays_its_own(capsys: pytest.CaptureFixture[str]) -> None:
    for words in ("service --help", "images --help", "container exec --help"):
        assert "guest" not in printed(words, capsys)


def test_help_lists_each_name_once_with_the_command_that_runs(capsys: pytest.CaptureFixture[str]) -> None:
    rows = [re.split(r"\s{2,}", line.strip(), maxsplit=1) for line in printed("--help", capsys).splitlines()]
    for name in NAMES[:-2]:
        assert [row[1] for row in rows if row[0] == name] == ["A guest's help."]
    assert [row[1] for row in rows if row[0] == "service"] == ["Create, update, scale and inspect services."]


@pytest.mark.parametrize("installed", ["folder"], indirect=True)
def test_without_a_plugin_the_slow_search_is_not_imported() -> None:
    script = (
        "import sys; from cli.plugins import find_plugin; "
        "assert not find_plugin(['run']); assert 'importlib.metadata' not in sys.modules; assert find_plugin(['dev'])"
    )
    subprocess.run([sys.executable, "-c", script], check=True, timeout=60)


@pytest.mark.parametrize("installed", ["folder"], indirect=True)
@pytest.mark.parametrize("source", ["", "syntax error", "raise SystemExit(2)"])
def test_help_works_when_other_modules_shadow_coveys(source: str, tmp_path: Path) -> None:
    for name in ("gateway", "node", "agent", "manager"):
        (tmp_path / f"{name}.py").write_text(source)

    def covey(word: str) -> subprocess.CompletedProcess[str]:
        command, env = [Path(sys.executable).with_name("covey"), word], {"PYTHONPATH": str(tmp_path)}
        return subprocess.run(command, env=env, capture_output=True, text=True, check=False, timeout=120)

    shown = covey("--help")
    assert (shown.returncode, shown.stderr) == (OK, "")
    assert "`covey dashboard` shows why" in shown.stdout
    assert f"{tmp_path}/gateway.py shadows" in covey("dashboard").stderr

"""The real Compose reads the files of `compose_cases` as the unit tests expect it of Covey. It needs no daemon."""

import json
import subprocess
from pathlib import Path

import pytest

from tests.support.compose_cases import CASES, DOTENV, DOTENV_SHELL, REFUSED_DOTENV, Case, app, specs_of_text
from tests.support.real_programs import program

USES_P = app("environment: {P: '${P:-}'}")


def compose_config(case: Case, folder: Path) -> subprocess.CompletedProcess[str]:
    files = [word for name in case.write(folder) for word in ("-f", name)]
    command = [str(program("docker-compose")), "-p", "shop", *files, "config", "--format", "json"]
    shell = {**DOTENV_SHELL, "HOME": str(folder)}
    return subprocess.run(
        command, cwd=folder, env=shell, capture_output=True, text=True, timeout=60, check=False
    )


@pytest.mark.parametrize("name", CASES)
def test_stack_files(name: str, tmp_path: Path) -> None:
    folder = tmp_path / "shop"
    done = compose_config(CASES[name], folder)
    assert done.returncode == 0, done.stderr
    assert specs_of_text(done.stdout, folder) == specs_of_text(CASES[name].means, folder)


@pytest.mark.parametrize(("text", "value"), DOTENV.items())
def test_values_of_a_dotenv_file(text: str, value: str, tmp_path: Path) -> None:
    done = compose_config(Case({"a.yml": USES_P, ".env": f"{text}\n"}, ""), tmp_path)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["services"]["app"]["environment"] == {"P": value.replace("$", "$$")}


@pytest.mark.parametrize("text", REFUSED_DOTENV)
def test_wrong_quotes_are_refused(text: str, tmp_path: Path) -> None:
    done = compose_config(Case({"a.yml": USES_P, ".env": f"{text}\n"}, ""), tmp_path)
    assert done.returncode != 0
    assert "failed to read" in done.stderr

"""The real Compose reads the files of `compose_cases` as the unit tests expect it of Covey."""

import json
import re
import subprocess
from pathlib import Path

import click
import pytest

from cli.commands.compose.group import compose
from cli.compose_words import COMPOSE_FLAGS, COMPOSE_INSTEAD
from tests.support.docker_api.real_programs import program
from tests.support.stacks.compose_cases import (
    CASES,
    DOTENV,
    DOTENV_SHELL,
    REFUSED_DOTENV,
    Case,
    app,
    specs_of_text,
)
from tests.support.stacks.compose_projects import PROJECTS
from tests.support.stacks.stack_files import project, specs, web

USES_P = app("environment: {P: '${P:-}'}")


def compose_config(case: Case, folder: Path, form: str = "json") -> subprocess.CompletedProcess[str]:
    files = [word for name in case.write(folder) for word in ("-f", name)]
    command = [str(program("docker-compose")), "-p", "shop", *files, "config", "--format", form]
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


@pytest.mark.parametrize("name", PROJECTS)
def test_projects(name: str, tmp_path: Path) -> None:
    case = PROJECTS[name]
    command = [str(program("docker-compose")), *case.flags(), "config", "--format", "json"]
    shell = {**case.shell, "HOME": str(tmp_path)}
    done = subprocess.run(
        command, cwd=case.write(tmp_path), env=shell, capture_output=True, text=True, timeout=60, check=False
    )
    assert done.returncode == 0, done.stderr
    found = json.loads(done.stdout.replace("$$", "$"))
    assert {key: each.get("environment", {}) for key, each in found["services"].items()} == case.services
    assert found["name"] == case.name


@pytest.mark.parametrize(
    ("base", "override"),
    [
        ("links: ['db:database'], stdin_open: true, entrypoint: [a]", "entrypoint: '', links: [db]"),
        ("network_mode: none, stdin_open: true", "stdin_open: false"),
        ("x-autoscale: {min: 2, max: 10, connections: 100}", "x-autoscale: {max: 4}"),
    ],
)
def test_a_project_gives_the_specs_of_what_compose_makes_of_it(
    base: str, override: str, tmp_path: Path
) -> None:
    files = {"a.yml": web(base), "b.yml": web(override)}
    done = compose_config(Case(files, ""), tmp_path, "yaml")  # its JSON has no extensions
    assert done.returncode == 0, done.stderr
    assert specs(project(done.stdout)).services == specs(project(*files.values())).services


def test_each_command_and_flag_works_or_has_a_hint() -> None:
    def listed(pattern: str, *words: str) -> list[str]:
        command = [str(program("docker-compose")), *words, "--help"]
        shown = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout
        return re.findall(pattern, shown, re.MULTILINE)

    unknown = list[str]()
    for name in listed(r"^  ([a-z]+)  "):
        own = compose.find_command(click.Context(compose), name)
        if own is None:
            unknown += [] if f"compose {name}" in COMPOSE_INSTEAD else [name]
            continue
        known = {flag for each in own.params for flag in (*each.opts, *each.secondary_opts)} | {
            *COMPOSE_FLAGS
        }
        flags = listed(r"^  (?:-\w, |    )(--[\w-]+)", name) + listed(r"^  (-\w), ", name)
        unknown += [f"{name} {flag}" for flag in flags if flag not in known]
    assert not unknown

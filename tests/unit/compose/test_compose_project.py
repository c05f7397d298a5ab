"""How `covey compose` finds and reads a project."""

from pathlib import Path

import pytest

from cli.compose import (
    LoadedStack,
    ProjectOptions,
    convert,
    find_project,
    load_project,
    project_name,
    read_file,
)
from covey.errors import InvalidArgument
from covey.model.states import RestartCondition
from tests.support.stacks.compose_projects import PROJECTS, one
from tests.support.stacks.stack_files import FOLDER, reader


def loaded(text: str, override: str = "services: {}", named: tuple[str, ...] = ()) -> LoadedStack:
    read = reader({"compose.yaml": text, "compose.override.yaml": override})
    return load_project(find_project(ProjectOptions(), {}, read, FOLDER), read, named)


@pytest.mark.parametrize("name", PROJECTS)
def test_a_folder_means_what_it_means_to_compose(name: str, tmp_path: Path) -> None:
    case = PROJECTS[name]
    project = find_project(case.options, case.shell, read_file, str(case.write(tmp_path)))
    stack = load_project(project, read_file).stack
    assert {key: each.environment for key, each in stack.services.items()} == case.services
    assert stack.name == project_name(project, read_file) == case.name


@pytest.mark.parametrize(
    ("options", "folder", "error"),
    [
        (ProjectOptions(name="Shop"), FOLDER, "-p: 'Shop' is not the name of a project; use lower-case"),
        (ProjectOptions(env_files=["e"]), FOLDER, "/stacks/shop/e does not exist"),
        (ProjectOptions(), "/other", "neither /other nor a folder above it has compose.yaml, "),
        (
            ProjectOptions([f"{FOLDER}/compose.yaml"], directory="/店"),
            "/",
            "made of '店' is not a valid .* -p",
        ),
    ],
)
def test_what_is_no_project_is_refused(options: ProjectOptions, folder: str, error: str) -> None:
    read = reader({"compose.yaml": one("a")})
    with pytest.raises(InvalidArgument, match=error):
        load_project(find_project(options, {}, read, folder), read)


def test_the_name_needs_neither_files_nor_their_variables() -> None:
    read = reader({"compose.yaml": "name: blog\n" + one("a", "user: '${U:?}'")})
    assert project_name(find_project(ProjectOptions(), {}, read, FOLDER), read) == "blog"
    assert project_name(find_project(ProjectOptions(name="x"), {}, read, "/other"), read) == "x"


def test_a_file_that_is_not_read_is_named() -> None:
    read = reader({"compose.yaml": one("a"), "docker-compose.yml": one("b")})
    (warning,) = load_project(find_project(ProjectOptions(), {}, read, FOLDER), read).warnings
    assert (
        str(warning)
        == f"{FOLDER}/docker-compose.yml: this file is ignored, because compose.yaml takes precedence; remove one"
    )


def test_a_named_service_brings_its_profile_and_dependencies() -> None:
    text = """
services:
  db: {image: a}
  web: {image: a}
  seed: {image: a, profiles: [tools], depends_on: [helper]}
  helper: {image: a, profiles: [tools], depends_on: [db, seed]}
"""
    assert (loaded(text).left_out, loaded(text).warnings) == (("seed", "helper"), ())
    assert loaded(text, named=("seed",)).stack.with_dependencies(["seed"]) == ["seed", "helper", "db"]


def test_an_override_adds_to_volumes_and_networks() -> None:
    stack = loaded(
        one("a") + "volumes: {v: {name: n, labels: {a: b}}, w: {external: true}}",
        "volumes: {v: {labels: {c: d}}, w: }",
    ).stack
    assert (stack.volumes["v"].name, stack.volumes["v"].labels) == ("n", {"a": "b", "c": "d"})
    assert stack.volumes["w"].external


@pytest.mark.parametrize(
    ("said", "condition"),
    [
        ("", RestartCondition.ON_FAILURE),
        ("restart: 'no'", RestartCondition.NONE),
        ("restart: unless-stopped", RestartCondition.ANY),
        ("deploy: {restart_policy: {condition: any}}", RestartCondition.ANY),
    ],
)
def test_a_command_that_succeeds_runs_once_unless_the_file_says_otherwise(
    said: str, condition: RestartCondition
) -> None:
    project = loaded(one("a", said))
    assert convert(project, "shop", reader({})).services[0].task.restart.condition is condition
    assert not project.warnings

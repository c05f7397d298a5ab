"""What Docker's stacks do not have means what it means to Compose."""

from pathlib import Path

import pytest

from cli.compose import convert
from tests.support.stacks.compose_cases import CASES, app, specs_of, specs_of_text
from tests.support.stacks.stack_files import load, reader


@pytest.mark.parametrize("name", CASES)
def test_files_mean_what_they_mean_to_compose(name: str, tmp_path: Path) -> None:
    folder = tmp_path / "shop"
    assert specs_of(CASES[name].write(folder), folder) == specs_of_text(CASES[name].means, folder)


def test_what_is_taken_back_is_not_read() -> None:
    loaded = load(
        app("build: ., env_file: none.env, ports: [x], environment: [A=a, B=b]"),
        app("build: !reset null, env_file: !reset [], ports: !override [80], environment: {A: !reset null}"),
    )
    assert loaded.stack == load(app("ports: [80], environment: [B=b]")).stack
    assert not loaded.warnings


def test_of_entries_that_cannot_be_together_the_later_one_stays() -> None:
    """Compose keeps both, and fails when it starts the container."""
    base = "base: {image: a, ports: ['80:80', '81:81'], gpus: 1}"
    own = "ports: ['80:90', '127.0.0.1:81:81'], gpus: 2"
    assert (
        load(app(f"extends: base, {own}", base)).stack.services["app"] == load(app(own)).stack.services["app"]
    )


def test_a_dependency_without_a_condition_keeps_the_earlier_one() -> None:
    first = app("depends_on: {db: {condition: service_healthy}}", "db: {image: db}")
    assert load(first, app("depends_on: {db: {required: true}}")).stack == load(first).stack


def test_an_included_secret_has_the_variable_of_its_own_folder() -> None:
    files = {f"{each}/.env": f"KEY={each}" for each in "ab"}
    files |= {f"{each}/c.yml": f"secrets: {{{each}: {{environment: KEY}}}}" for each in "ab"}
    specs = convert(load("include: [a/c.yml, b/c.yml]", shell={}, **files), "shop", reader({}))
    assert [(each.spec.name, each.data) for each in specs.files] == [("shop_a", b"a"), ("shop_b", b"b")]


def test_a_container_name_is_an_alias_on_each_network() -> None:
    text = """
services:
  a: {image: a, container_name: shop-a, networks: {n: {aliases: [shop-a]}, m: }}
  b: {image: b, container_name: b}
  c: {image: c, container_name: shop-c, networks: [host]}
networks: {n: , m: , host: {external: true}}
"""
    loaded = load(text)
    specs = convert(loaded, "shop", reader({})).services
    assert [[(each.target, each.aliases) for each in spec.task.networks] for spec in specs] == [
        [("shop_m", ("a", "shop-a")), ("shop_n", ("shop-a", "a"))],
        [("shop_default", ("b",))],
        [("host", ())],
    ]
    assert ["services.c.networks (host)" in each.message for each in loaded.warnings] == [True]

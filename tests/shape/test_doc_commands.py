"""The commands of the docs are all run by `tests/e2e/docs`."""

from tests.support.commands.pages import EXPECTED, ROOT, RUN, blocks


def commands(page: str) -> list[str]:
    lines = "".join(blocks(ROOT / page)[0]).splitlines()
    return [command for line in lines if (command := line.partition(" #")[0].strip())]


def test_every_page_that_is_run_has_expected_output() -> None:
    assert {page.name for page in RUN} == set(EXPECTED)


def test_the_commands_of_the_readme_are_in_the_tutorial_in_the_same_order() -> None:
    path, *readme = commands("README.md")
    assert path == "export PATH=$PWD/.venv/bin:$PATH", "as the tests of the pages set it"
    tutorial = iter(commands("docs/tutorials/first-cluster.md"))
    assert [command for command in readme if command not in tutorial] == []

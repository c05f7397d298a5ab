"""The commands of the docs are all run by `tests/e2e/docs`."""

from tests.support.commands.pages import EXPECTED, ROOT, RUN, blocks


def test_every_page_that_is_run_has_expected_output() -> None:
    assert {page.name for page in RUN} == set(EXPECTED)


def test_each_block_of_the_readme_says_what_runs_it() -> None:
    assert not blocks(ROOT / "README.md")[0]

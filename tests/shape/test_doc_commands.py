"""The commands of the docs can all be run by `tests/e2e/docs`, which notices wrong output and foreign images."""

import re

import pytest

from tests.support.commands.pages import BLOCK, ROOT
from tests.support.manual.examples import NAMES, foreign_images, replaced
from tests.support.manual.running import script_of
from tests.support.manual.sections import SETTINGS, Command, File, pages, read, sections, settings_of
from tests.support.manual.shown_output import not_printed

SECTIONS_IN_CI = 5
NEW_CLUSTERS_IN_CI = 2


def test_each_block_of_commands_is_run_or_says_why_not() -> None:
    for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md")):
        for block in BLOCK.finditer(page.read_text()):
            assert re.fullmatch(r"console( no-run: \S.+)?|sh no-run: \S.+", block["info"]), page.name


def test_the_readme_has_no_section_for_the_runner() -> None:
    assert not read("README", (ROOT / "README.md").read_text(), {})


def test_each_section_can_be_run_and_shows_output() -> None:
    for section in sections():
        script_of(section)
        assert section.settings.after or any(each.shown for each in section.commands), section.name


def test_all_settings_belong_to_a_page() -> None:
    assert set(SETTINGS.iterdir()) <= set(map(settings_of, pages()))


def test_ci_runs_few_sections() -> None:
    in_ci = [each for each in sections() if each.settings.ci]
    assert len(in_ci) <= SECTIONS_IN_CI
    new = [each for each in in_ci if each.makes_its_cluster or each.settings.cluster is not None]
    assert len(new) <= NEW_CLUSTERS_IN_CI


def test_a_page_is_cut_into_sections() -> None:
    page = (
        "## One\n```yaml file=a.yml\n## no heading\n```\n```console\n$ a \\\n  b\nout\n$ c\n```\n"
        "## Two\n1. Then:\n   ```console\n   $ d\n   ```\n## Three\n```console no-run: it is a sketch\n$ e\n```\n"
    )
    assert [each.name for each in read("page", page, {})] == ["page--one", "page--two"]
    (joined,) = read("page", page, {"one": {"then": ["two"]}})
    file = File("a.yml", "## no heading\n")
    assert joined.steps == [file, Command("a \\\n  b", "out\n"), Command("c", ""), Command("d", "")]
    for wrong in ({"four": {}}, {"three": {}}, {"one": {"fails": ["d"]}}):
        with pytest.raises(AssertionError):
            read("page", page, wrong)


@pytest.mark.parametrize(
    ("script", "foreign"),
    [
        ("covey service create --name a -p 80:80 \\\n  --detach nginx:1.29 sh -c 'a\nb'", []),
        ("covey service create --name a nginx", ["nginx"]),
        ("covey service create --name a nginx:1.29-alpine", ["nginx:1.29-alpine"]),
        ("covey run --rm -it -e A=b alpine:3 date; covey volume create data", []),
        ("A=$(docker run --rm busybox)", ["busybox"]),
        ("covey -H unix://a image pull postgres:17", ["postgres:17"]),
        ("covey service update --image=caddy a", ["caddy"]),
        ("a:\n  image: registry.example.com/web:${V}\nb:\n  image: 'mysql:9'", ["mysql:9"]),
        ("FROM alpine:3 AS first\nFROM first\nFROM debian", ["debian"]),
        ("covey login ghcr.io", ["ghcr.io"]),
    ],
)
def test_a_foreign_image_is_found(script: str, foreign: list[str]) -> None:
    assert foreign_images(replaced(script, NAMES)) == foreign


@pytest.mark.parametrize(
    ("shown", "matches"),
    [
        ("x1y2z3a4b5c6  web.1  w1  Running 2 minutes ago  1.5MB", True),
        ("...\n... web.1 w1 Running ...", True),
        ("x1y2z3a4b5c6  web.2  w1  Running 2 minutes ago  1.5MB", False),
        ("... web.1 w1 Failed ...", False),
        ("... web.1 w2 ...", False),
        ("web.1", False),
    ],
)
def test_shown_output_is_compared(shown: str, matches: bool) -> None:
    printed = "ID NAME\nabcdefghijkl   web.1   w1   Running less than a second ago   12kB\n"
    assert (not not_printed(shown, printed)) is matches

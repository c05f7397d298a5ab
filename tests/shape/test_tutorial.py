"""The tutorial shows the files that its reader copies."""

from tests.support.repository import ROOT

PAGE = ROOT / "docs/tutorials/first-app.md"


def test_the_first_app_is_shown_as_it_is() -> None:
    for file in PAGE.with_suffix("").iterdir():
        assert f"\n{file.read_text()}```" in PAGE.read_text()

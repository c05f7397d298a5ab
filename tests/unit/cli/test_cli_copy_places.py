"""Where `covey cp` puts a copy, and under which name: the rules of `docker cp`."""

import pytest

from cli.copy_places import CopyPlace, Existing, parse_place, place_copy
from covey.errors import CoveyError, InvalidArgument

NOTHING, FILE, FOLDER = Existing.NOTHING, Existing.FILE, Existing.FOLDER


@pytest.mark.parametrize(
    ("typed", "place"),
    [
        ("web.1:/etc/hosts", ("web.1", "/etc/hosts")),
        ("web:etc/hosts", ("web", "/etc/hosts")),
        ("web:/a:b", ("web", "/a:b")),
        ("./web:/x", ("", "./web:/x")),
        ("/a:b", ("", "/a:b")),
        ("plain", ("", "plain")),
        ("-", ("", "-")),
    ],
)
def test_what_is_in_a_task(typed: str, place: tuple[str, str]) -> None:
    assert parse_place(typed) == place


@pytest.mark.parametrize("typed", ["", "web:", ":/x"])
def test_what_is_no_place(typed: str) -> None:
    with pytest.raises(InvalidArgument):
        parse_place(typed)


@pytest.mark.parametrize(
    ("source", "is_folder", "target", "there", "expected"),
    [
        ("/a/file", False, "/b", FOLDER, ("/b", "file")),
        ("/a/file", False, "/b", FILE, ("/", "b")),
        ("/a/file", False, "/b/c", NOTHING, ("/b", "c")),
        ("/a/file", False, "c", NOTHING, (".", "c")),
        ("/a/dir", True, "/b", FOLDER, ("/b", "dir")),
        ("/a/dir/", True, "/b/", FOLDER, ("/b/", "dir")),
        ("/a/dir/.", True, "/b", FOLDER, ("/b", ".")),
        ("/", True, "/b", FOLDER, ("/b", ".")),
        ("/a/dir", True, "/b/c", NOTHING, ("/b", "c")),
        ("/a/dir/.", True, "/b/c/", NOTHING, ("/b", "c")),
        ("/a/dir/.", True, "/b/c/.", NOTHING, ("/b", "c")),
    ],
)
def test_where_a_copy_goes(
    source: str, is_folder: bool, target: str, there: Existing, expected: tuple[str, str]
) -> None:
    assert place_copy(CopyPlace("web", source), is_folder, CopyPlace("", target), there) == expected


@pytest.mark.parametrize(
    ("is_folder", "target", "there", "words"),
    [
        (True, "/b", FILE, "/b is a file, and the folder web:/a cannot replace it"),
        (False, "/b/", NOTHING, "there is no folder /b/"),
    ],
)
def test_what_is_refused(is_folder: bool, target: str, there: Existing, words: str) -> None:
    with pytest.raises(CoveyError, match=words):
        place_copy(CopyPlace("web", "/a"), is_folder, CopyPlace("", target), there)

"""Archives on a machine that lacks what only Linux has."""

import os
import tarfile
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from covey.archives.packing import Packing, pack_listed
from covey.archives.places import close_place, open_place
from covey.archives.unpacking import Unpacking
from covey.errors import CoveyError, InvalidArgument
from tests.support.commands.without_linux import without_linux
from tests.support.data import odd_tree
from tests.support.data.tar_archives import UNPACK_ALL, entry, made, packed


def unpack(data: bytes, root: Path) -> Unpacking:
    root.mkdir(exist_ok=True)
    top = os.open(root, os.O_RDONLY)
    try:
        with without_linux(), closing(Unpacking(top, b"", UNPACK_ALL)) as work:
            work.add(data)
            work.finish()
            return work
    finally:
        os.close(top)


def link(name: str, target: str) -> tarfile.TarInfo:
    return entry(name, tarfile.SYMTYPE, target)


@pytest.fixture
def outside(tmp_path: Path) -> Path:
    (tmp_path / "outside").mkdir()
    (tmp_path / "outside/file").write_text("stays")
    return tmp_path / "outside"


@pytest.fixture
def ignoring_case(monkeypatch: pytest.MonkeyPatch) -> None:
    """Unpacking gives all names as bytes; these reach the file system in lower case."""

    def folding(call: Callable[..., object]) -> Callable[..., object]:
        def folded(*values: Any, **options: Any) -> object:
            return call(*(each.lower() if isinstance(each, bytes) else each for each in values), **options)

        return folded

    for name in "open stat mkdir rmdir unlink rename link symlink readlink chown utime".split():
        monkeypatch.setattr(os, name, folding(getattr(os, name)))


def test_an_odd_tree_there_and_back(tmp_path: Path) -> None:
    tree = odd_tree.make(tmp_path / "tree")
    with without_linux():
        place = open_place(str(tree))
        own = b"".join(Packing(place, b"tree").pieces())
        close_place(place)
    for name, data in {"own": own, "of-linux": packed(tree)}.items():
        unpack(data, tmp_path / name)
        assert odd_tree.describe(tmp_path / name / "tree") == odd_tree.describe(tree)


def test_listed_files_are_packed_as_on_linux(tmp_path: Path, outside: Path) -> None:
    (tmp_path / "link").symlink_to(outside)
    os.mkfifo(tmp_path / "fifo")
    files = [(str(tmp_path / name), name) for name in ("outside", "outside/file", "link", "fifo", "gone")]
    with without_linux():
        data = b"".join(pack_listed(files))
    assert data == b"".join(pack_listed(files))


def test_devices_and_attributes_are_left_out(tmp_path: Path) -> None:
    file = entry("file")
    file.pax_headers = {"SCHILY.xattr.user.colour": "red"}
    assert unpack(made(file, entry("device", tarfile.CHRTYPE)), tmp_path).left_out == ["device"]
    assert os.listdir(tmp_path) == ["file"]


@pytest.mark.usefixtures("ignoring_case")
@pytest.mark.parametrize("name", ["link", "LINK"])
@pytest.mark.parametrize("target", ["../../outside", "{outside}", "UP/../outside"])
@pytest.mark.parametrize("is_hard_link", [False, True])
def test_a_link_that_leads_outside_is_refused(
    tmp_path: Path, outside: Path, name: str, target: str, is_hard_link: bool
) -> None:
    before, path = odd_tree.describe(outside), f"new/{name}/file"
    links = link("new/up", ".."), link("new/link", target.format(outside=outside))
    last = entry("new/copy", tarfile.LNKTYPE, path) if is_hard_link else entry(path)
    with pytest.raises(InvalidArgument, match=f"new/{name}: a symbolic link leads outside"):
        unpack(made(*links, last), tmp_path / "root")
    assert odd_tree.describe(outside) == before
    assert not os.listdir(tmp_path / "root")


@pytest.mark.usefixtures("ignoring_case")
@pytest.mark.parametrize("top", ["", "new/"])
def test_a_link_does_not_take_the_place_of_a_folder_in_another_case(
    tmp_path: Path, outside: Path, top: str
) -> None:
    before = odd_tree.describe(outside)
    data = made(entry(f"{top}A/first"), link(f"{top}a", str(outside)), entry(f"{top}A/file"))
    with pytest.raises(CoveyError, match=r"is a folder|Not a directory"):
        unpack(data, tmp_path / "root")
    assert odd_tree.describe(outside) == before


@pytest.mark.usefixtures("ignoring_case")
def test_a_file_replaces_a_link_and_not_its_target(tmp_path: Path, outside: Path) -> None:
    before = odd_tree.describe(outside)
    unpack(made(link("a", "../outside/file"), entry("A"), data=b"new"), tmp_path / "root")
    assert (tmp_path / "root/a").read_text() == "new"
    assert odd_tree.describe(outside) == before


def test_links_inside_are_followed_but_not_for_ever(tmp_path: Path) -> None:
    unpack(made(entry("new/a/first"), link("new/b/link", "../a"), entry("new/b/link/second")), tmp_path)
    assert sorted(os.listdir(tmp_path / "new/a")) == ["first", "second"]
    with pytest.raises(CoveyError, match="Too many levels"):
        unpack(made(link("loop", "loop"), entry("loop/file")), tmp_path)

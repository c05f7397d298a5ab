"""Walking and removing trees of any shape, also while they change."""

import os
from pathlib import Path

from covey.io.cleanup import temporary_directory
from covey.io.trees import remove_tree, tree_size, walk_tree
from tests.support.odd_trees import make_deep


def test_a_deep_tree_needs_two_descriptors_and_no_long_path(tmp_path: Path) -> None:
    with temporary_directory(parent=tmp_path) as top:
        make_deep(top)
        before = len(os.listdir("/dev/fd"))
        counts = [len(os.listdir("/dev/fd")) for _ in walk_tree(top)]
        assert len(counts) == 1101
        assert max(counts) <= before + 2
        assert next(each.path for each in walk_tree(top, bottom_up=True)) == "/".join(["abcd"] * 1100)
        assert tree_size(top) == 5 + len("loop")
        assert len(os.listdir("/dev/fd")) <= before
        (top / "abcd").chmod(0o500)
    assert not top.exists()


def test_links_are_removed_and_not_followed(tmp_path: Path) -> None:
    (tmp_path / "outside/data").mkdir(parents=True)
    (tmp_path / "tree").mkdir()
    for link in ("link", "tree/link"):
        (tmp_path / link).symlink_to(tmp_path / "outside")
    os.mkfifo(tmp_path / "fifo")
    for name in ("link", "tree", "fifo", "missing"):
        remove_tree(tmp_path / name)
    assert [each.name for each in tmp_path.rglob("*")] == ["outside", "data"]


def test_a_directory_that_becomes_a_link_is_not_entered(tmp_path: Path) -> None:
    (tmp_path / "tree/a").mkdir(parents=True)
    walk = walk_tree(tmp_path / "tree")
    assert next(walk).folders == ["a"]
    (tmp_path / "tree/a").rmdir()
    (tmp_path / "tree/a").symlink_to(tmp_path)
    assert list(walk) == []


def test_a_directory_that_is_moved_away_does_not_lead_the_walk_out(tmp_path: Path) -> None:
    (tmp_path / "tree/a/b/c/d").mkdir(parents=True)
    walk = walk_tree(tmp_path / "tree", bottom_up=True)
    assert next(walk).path == "a/b/c/d"
    (tmp_path / "tree/a/b/c/d").rename(tmp_path / "d")
    (tmp_path / "tree/a/b/c").rmdir()
    assert [os.fstat(each.fd).st_ino for each in walk] == [
        (tmp_path / each).stat().st_ino for each in ("tree/a/b", "tree/a", "tree")
    ]

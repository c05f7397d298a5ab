"""Trees are walked with covey/io/trees.py. Ruff bans the recursive functions, but cannot see methods of `Path`."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
RECURSES = re.compile(r"""\.rglob\(|glob\(f?["'][^"']*\*\*|\.walk\(|setrecursionlimit""")


def test_the_source_walks_no_tree_recursively() -> None:
    packages = ("agent", "cli", "covey", "devcluster", "gateway", "manager", "node")
    files = [each for package in packages for each in (ROOT / package).rglob("*.py")]
    assert files
    assert [each for each in files if RECURSES.search(each.read_text())] == [], "use walk_tree"

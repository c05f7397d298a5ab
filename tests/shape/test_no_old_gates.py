"""No gate asks for a level that every supported release has. So each release deletes the gates of the one before."""

import ast
import re

import pytest

from covey import feature_level
from covey.feature_level import BASELINE, OLDEST_LEVEL, Feature
from tests.support import repository
from tests.support.syntax import last_name, parse, walk

PRODUCT = re.compile(r"(covey(?!/v1/)|cli|manager|agent|node|gateway|devcluster|cli)/.*\.py")
STORED_LEVELS = ("past_agents.py", "cluster_restore.py")
"""There a level is data: that of a node's last agent, or that of a backup."""
_LEVEL = re.compile(r"(\w+_)?(feature|cluster|client)_level|since")
_REMEDY = "delete the gate with its other branch, its tests and its sentences: every supported release has that level"


def old_gates(source: str, oldest: int) -> list[int]:
    """The lines that make a `Feature` of a number up to `oldest`, or compare a level with one. 0 is no level."""
    nodes = walk(parse(source))
    assigned = [(last_name(each.targets[0]), each.value) for each in nodes if isinstance(each, ast.Assign)]
    constants = {name: value for name, value in assigned if name.isupper()}

    def is_old(node: ast.expr) -> bool:
        match constants.get(node.id, node) if isinstance(node, ast.Name) else node:
            case ast.Constant(value=int(number)):
                return 0 < number <= oldest
            case _:
                return False

    def is_level(node: ast.expr) -> bool:
        name = last_name(node.func if isinstance(node, ast.Call) else node)
        return bool(_LEVEL.fullmatch(name)) or (name == "level" and "feature_level" in source)

    def is_gate(node: ast.AST) -> bool:
        match node:
            case ast.Compare(left=left, comparators=others):
                return any(map(is_level, (left, *others))) and any(map(is_old, (left, *others)))
            case ast.Call(func=function, args=args, keywords=keywords) if last_name(function) == "Feature":
                return any(map(is_old, (*args[:1], *(each.value for each in keywords))))
            case _:
                return False

    return [each.lineno for each in nodes if isinstance(each, ast.expr) and is_gate(each)]


def test_every_feature_is_of_the_newest_level() -> None:
    features = {name: each for name, each in vars(feature_level).items() if isinstance(each, Feature)}
    old = [name for name, each in features.items() if each is not BASELINE and each.level <= OLDEST_LEVEL]
    assert not old, _REMEDY


def test_nothing_asks_for_an_old_level_by_its_number() -> None:
    names = [
        name for name in filter(PRODUCT.fullmatch, repository.files()) if not name.endswith(STORED_LEVELS)
    ]
    assert names
    sources = {name: (repository.ROOT / name).read_text() for name in names}
    found = [
        f"{name}:{line}"
        for name, source in sources.items()
        if re.search("level|since|Feature", source)
        for line in old_gates(source, OLDEST_LEVEL)
    ]
    assert not found, _REMEDY


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ("node.description.feature_level < 8", True),
        ("3 <= cluster_level(clusters)", True),
        ("level = cluster.feature_level\nlevel >= 4", True),
        ("_TOLD = 4\nclient_level < _TOLD", True),
        ("refusal(Feature(8, 'it'))", True),
        ("Feature(level=4, name='it')", True),
        ("Feature(9, 'it')", False),
        ("cluster.feature_level >= 9", False),
        ("0 < client_level < OLDEST_LEVEL", False),
        ("level > 3  # of compression", False),
    ],
)
def test_the_check_finds_gates(source: str, is_found: bool) -> None:
    assert bool(old_gates(source, 8)) is is_found

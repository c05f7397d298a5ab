"""Prints a stack as a stack file. Reading that file again gives an equal stack."""

from typing import Any

import msgspec
import yaml

from covey.model.quantity import duration_text, size_text

from .scalars import resolve
from .stack import STARTED, Bytes, ComposeServiceNetwork, FileMode, Nanoseconds, Stack

_TAG = "tag:yaml.org,2002:"
_ALWAYS = ("type",)  # of a volume: Docker wants to know
_DUMPER: Any = getattr(yaml, "CSafeDumper", yaml.SafeDumper)


def write_stack(stack: Stack) -> str:
    """Return the stack as YAML, in the long form. A dollar sign is doubled, so that it begins no variable."""
    printed: str = yaml.serialize(_node(stack), Dumper=_DUMPER, allow_unicode=True, width=1_000_000)
    return printed


def _node(value: Any) -> Any:
    match value:
        case msgspec.Struct():
            unset = type(value)()
            keys = zip(value.__struct_encode_fields__, value.__struct_fields__, strict=True)
            said = ((key, getattr(value, name), getattr(unset, name)) for key, name in keys)
            return _map({key: each for key, each, default in said if key in _ALWAYS or each != default})
        case dict():
            return _map(value)
        case tuple():
            return yaml.SequenceNode(f"{_TAG}seq", [_node(each) for each in value], flow_style=False)
        case str():
            return _text(value.replace("$", "$$"))
        case Nanoseconds():
            return _text(duration_text(value))
        case Bytes():
            return _text(size_text(value))
        case FileMode():
            return yaml.ScalarNode(f"{_TAG}int", f"0{value:o}")
        case None:
            return yaml.ScalarNode(f"{_TAG}null", "null")
        case bool():
            return yaml.ScalarNode(f"{_TAG}bool", str(value).lower())
        case _:
            return yaml.ScalarNode(f"{_TAG}{type(value).__name__}", str(value))


def _map(value: dict[str, Any]) -> Any:
    """Return the node of a map. Networks and dependencies without settings are a list, which Docker reads, too."""
    if value and all(each in (ComposeServiceNetwork(), STARTED) for each in value.values()):
        return _node(tuple(value))
    entries = [(_text(key), _node(each)) for key, each in value.items()]
    return yaml.MappingNode(f"{_TAG}map", entries, flow_style=not value)


def _text(value: str) -> Any:
    """Return the node of a text, in quotes where Docker would read something else."""
    plain = isinstance(resolve(value), str) and value != "<<"
    return yaml.ScalarNode(f"{_TAG}str", value, style=None if plain else '"')

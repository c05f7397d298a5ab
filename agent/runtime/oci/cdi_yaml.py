"""Reads the YAML of CDI files."""

from typing import Any

import yaml

_LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_DEPTH_MAX = 32  # the specification needs 7; libyaml's recursion has no limit, and would end the process
_TEXT_TAG = "tag:yaml.org,2002:str"


def from_yaml(data: bytes) -> Any:
    """Return a file's content. Raises ValueError or RecursionError."""
    try:
        return _construct(data)
    except yaml.YAMLError as error:
        raise ValueError(str(error)) from error


def _construct(data: bytes) -> Any:
    depth = 0
    for event in yaml.parse(data, _LOADER):
        if isinstance(event, yaml.CollectionStartEvent):
            depth += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            depth -= 1
        if depth > _DEPTH_MAX:
            raise ValueError(f"it is nested more than {_DEPTH_MAX} times")
    root = yaml.compose(data, _LOADER)
    for devices in _values_of(root, "devices"):
        for name in (name for device in devices.value for name in _values_of(device, "name")):
            name.tag = _TEXT_TAG  # 1:0 would be read as 60, and 010 as 8
    try:
        return root and yaml.constructor.SafeConstructor().construct_document(root)
    except (LookupError, AttributeError) as error:  # pyyaml does not check values against their tags
        raise ValueError("a value does not fit its tag") from error


def _values_of(node: Any, key: str) -> list[Any]:
    return (
        [value for name, value in node.value if name.value == key]
        if isinstance(node, yaml.MappingNode)
        else []
    )

"""Reads YAML into a tree whose nodes know where they stand in the file.

PyYAML delivers the events. The tree is built here, because of what PyYAML's own does: it keeps the last of two equal
keys, nests without a limit, and reads words differently from Docker (`scalars`). An alias shares the node of its anchor;
each node knows how much it stands for, so that a small file cannot become a huge one.
"""

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import Any

import yaml
from msgspec import Struct
from msgspec.structs import replace
from yaml.reader import ReaderError

from covey import limits
from covey.errors import InvalidArgument
from covey.io.text_files import not_text

from .problems import Path, Place, Problems
from .scalars import Scalar, resolve
from .size import LimitExceeded, StackSize

_MERGE = "<<"
_RESET, _OVERRIDE = "!reset", "!override"
_KNOWN_TAGS = (
    "str",
    "!",
    "int",
    "float",
    "bool",
    "null",
    "timestamp",
    "seq",
    "map",
    "merge",
    _RESET,
    _OVERRIDE,
)
_STANDARD_TAG = "tag:yaml.org,2002:"
_UNQUOTED_SCHEDULE = re.compile(r"(?:x-|covey\.)(?:schedule|backup): +([*@][^#\s}]*(?: +[^#\s}]+)*)")
_TYPOGRAPHIC = re.compile("[\u201c\u201d\u201e\u201f\u2018\u2019\u201a\u00ab\u00bb]")
_LOADER: Any = getattr(yaml, "CLoader", yaml.Loader)  # its events only; nothing is constructed


class YamlNode(Struct, gc=False):
    """A value of the file. `source` is the text of a scalar as written, and `quoted` whether it had quotes.

    The entries of a map also have the places of their keys, in `keys`. `size` is the number of nodes in it, and
    `chars` the length of their keys and texts.

    `tag` is `!reset` or `!override`. `tagged` are the keys of a map whose values have one. A `!reset` has no entry.
    """

    place: Place
    value: "Scalar | list[YamlNode] | dict[str, YamlNode]"
    source: str = ""
    quoted: bool = False
    keys: dict[str, Place] = {}
    size: int = 1
    chars: int = 0
    tag: str = ""
    tagged: tuple[str, ...] = ()
    has_anchor: bool = False

    def get(self, key: str) -> "YamlNode | None":
        """Return the value of a key, if this is a map that has it."""
        return self.value.get(key) if isinstance(self.value, dict) else None

    def tagged_paths(self) -> Iterator[Path]:
        """Yield the paths below this node at which `!reset` or `!override` take back earlier values."""
        yield from ((key,) for key in self.tagged)
        for key, node in self.value.items() if isinstance(self.value, dict) else ():
            if isinstance(node.value, dict):
                yield from ((key, *path) for path in node.tagged_paths())

    def without(self, path: Path) -> "YamlNode":
        """Return the node without the key at a path. In a list, the entries `KEY` and `KEY=VALUE` are that key."""
        key, rest = path[0], path[1:]
        if isinstance(self.value, list) and not rest:
            return replace(self, value=[each for each in self.value if not each._has_name(key)])
        if not isinstance(self.value, dict) or key not in self.value:
            return self
        if rest:
            return replace(self, value=self.value | {key: self.value[key].without(rest)})
        return replace(self, value={name: node for name, node in self.value.items() if name != key})

    def under(self, later: "YamlNode") -> "YamlNode":
        """Return this node with a later one laid over it: maps are merged, and no value changes nothing."""
        if not isinstance(self.value, dict) or not isinstance(later.value, dict):
            return self if later.value is None else later
        merged = {
            key: self.value[key].under(new) if key in self.value else new for key, new in later.value.items()
        }
        return replace(later, value=self.value | merged, keys=self.keys | later.keys)

    def _has_name(self, name: str) -> bool:
        return isinstance(self.value, str) and self.value.partition("=")[0] == name


def chars_in(value: list[YamlNode] | dict[str, YamlNode]) -> int:
    """Return the `chars` of a list or a map."""
    if isinstance(value, list):
        return sum(each.chars for each in value)
    return sum(len(key) + each.chars for key, each in value.items())


def is_in_typographic_quotes(text: str) -> bool:
    """Return whether a value begins and ends with the quotes of a word processor."""
    return bool(_TYPOGRAPHIC.match(text) and _TYPOGRAPHIC.match(text[-1]))


def parse_yaml(data: bytes, file: str, problems: Problems) -> YamlNode:
    """Parse the first document of a file, as Docker does. What cannot be read as YAML at all raises `InvalidArgument`."""
    builder = _Builder(file, problems)
    events = _events(data, file)
    for event in events:
        if isinstance(event, yaml.DocumentStartEvent):
            tree = builder.build(events, next(events), 0)
            if later := next(filter(_has_content, events), None):
                problems.refuse(
                    builder.place(later),
                    (),
                    "only the first document of a file is read; put this one into a file of its own",
                )
            return tree
    return YamlNode(Place(file, 1, 1), None)


def _has_content(event: Any) -> bool:
    return bool(event.value) if isinstance(event, yaml.ScalarEvent) else isinstance(event, yaml.NodeEvent)


def _events(data: bytes, file: str) -> Iterator[Any]:
    try:
        yield from yaml.parse(data, Loader=_LOADER)
    except yaml.MarkedYAMLError as error:
        unclosed = "quoted scalar" in str(error.context)
        mark = error.context_mark if unclosed else error.problem_mark or error.context_mark
        line, column = (mark.line, mark.column) if mark else (0, 0)
        before, said = ["", *data.decode("utf-8-sig", "replace").split("\n"), ""][line : line + 2]
        cause = _cause(said, before, str(error.problem), unclosed)
        raise InvalidArgument(f"{Place(file, line + 1, column + 1)}: {cause}") from None
    except ReaderError as error:
        raise not_text(file, data[: error.position], error.reason) from None


def _cause(line: str, before: str, problem: str, unclosed: bool) -> str:
    """Say what is wrong with a line of YAML, and the usual causes where it or the line before shows one."""
    indentation = line[: len(line) - len(line.lstrip())]
    if "\t" in indentation or "'\\t'" in problem:
        return "there is a tab in the indentation; YAML needs spaces"
    if "\u00a0" in before + line:
        return "there is a no-break space in this line or the one before; write ordinary spaces"
    if line.startswith("\ufeff"):
        return "this line begins with a byte-order mark; save the parts of a joined file as UTF-8 without one"
    if line.startswith("```"):
        return "``` is Markdown syntax; leave it out"
    if quote := _TYPOGRAPHIC.search(line):
        return f"{quote[0]} is a typographic quote, which YAML does not recognize; write \" or '"
    if schedule := _UNQUOTED_SCHEDULE.search(line):
        return f'YAML cannot read a value that begins with {schedule[1][0]}; put the schedule in quotes: "{schedule[1]}"'
    if unclosed:
        return "this quote is not closed; write another one at the end of the text"
    return f"this is not YAML: {problem}; check the indentation, the colons and the quotes of this line"


class _Builder:
    """Builds nodes from events."""

    def __init__(self, file: str, problems: Problems) -> None:
        self._file = file
        self._problems = problems
        self._anchors = dict[str, YamlNode | None]()  # None while the node itself is being built
        self._size = StackSize("with its aliases filled in, this has")

    def place(self, event: Any) -> Place:
        """Return the place where the event begins."""
        return Place(self._file, event.start_mark.line + 1, event.start_mark.column + 1)

    def build(self, events: Iterator[Any], event: Any, depth: int, *, is_key: bool = False) -> YamlNode:
        """Build the node that begins with `event`."""
        place = self.place(event)
        if isinstance(event, yaml.AliasEvent):
            node = self._aliased(str(event.anchor), place)
            self._count(place, node.size, node.chars)
            return node
        if depth > limits.stack_depth_max:
            raise InvalidArgument(f"{place}: this is nested deeper than {limits.stack_depth_max} levels")
        if event.anchor:
            self._anchors[event.anchor] = None
        if event.tag and str(event.tag).removeprefix(_STANDARD_TAG) not in _KNOWN_TAGS:
            self._note_unknown_tag(str(event.tag), place)
        if isinstance(event, yaml.ScalarEvent):
            node = self._scalar(event, place)
        elif isinstance(event, yaml.SequenceStartEvent):
            node = self._list(events, place, depth)
        else:
            node = self._map(events, place, depth)
        if event.tag in (_RESET, _OVERRIDE):
            node.tag = event.tag
        self._count(place, 0 if is_key else 1, len(node.source))
        if event.anchor:
            self._anchors[event.anchor], node.has_anchor = node, True
        return node

    def _count(self, place: Place, values: int, chars: int) -> None:
        try:
            self._size.add(values, chars)
        except LimitExceeded as error:
            raise InvalidArgument(f"{place}: {error}") from None

    def _note_unknown_tag(self, tag: str, place: Place) -> None:
        """Without a tag that was meant to take back earlier values, ports would stay open. Other programs have others."""
        if meant := get_close_matches(tag.lower().replace(_STANDARD_TAG, "!"), (_RESET, _OVERRIDE), 1, 0.8):
            self._problems.refuse(place, (), f"the tag {tag} is unknown; did you mean {meant[0]}?")
        else:
            self._problems.warn(place, (), f"the tag {tag} has no effect; leave it out")

    def _aliased(self, name: str, place: Place) -> YamlNode:
        node = self._anchors.get(name)
        if node is None:
            problem = (
                "contains itself" if name in self._anchors else f"has no anchor; write &{name} before it"
            )
            raise InvalidArgument(f"{place}: the alias *{name} {problem}")
        return node

    def _scalar(self, event: Any, place: Place) -> YamlNode:
        text: str = event.value
        tag = str(event.tag or "").removeprefix(_STANDARD_TAG)
        is_text = tag in ("str", "!") or (bool(event.style) and tag in ("", "binary", _OVERRIDE))
        if not event.style and is_in_typographic_quotes(text):
            self._problems.warn(
                place, (), "the typographic quotes are a part of the value; write \" or ' around it"
            )
        return YamlNode(
            place, text if is_text else resolve(text), source=text, quoted=is_text, chars=len(text)
        )

    def _list(self, events: Iterator[Any], place: Place, depth: int) -> YamlNode:
        items = list[YamlNode]()
        while not isinstance(event := next(events), yaml.SequenceEndEvent):
            item = self.build(events, event, depth + 1)
            if item.tag:
                self._problems.refuse(
                    item.place,
                    (),
                    f"{item.tag} cannot remove a single entry of a list; write !override before the whole list",
                )
            if item.tag != _RESET:
                items.append(item)
        return YamlNode(place, items, size=1 + sum(item.size for item in items), chars=chars_in(items))

    def _map(self, events: Iterator[Any], place: Place, depth: int) -> YamlNode:
        entries, keys, merged = dict[str, YamlNode](), dict[str, Place](), list[YamlNode]()
        tagged = list[str]()
        while not isinstance(event := next(events), yaml.MappingEndEvent):
            at = self.place(event)
            key = self.build(events, event, depth + 1, is_key=True)
            if key.chars > (most := limits.stack_key_chars_max):
                raise InvalidArgument(f"{at}: this key has more than {most} characters; use a shorter one")
            value = self.build(events, next(events), depth + 1)
            name = key.value
            if not isinstance(name, str):
                self._problems.error(
                    at, (), f"the key {key.source or 'here'} is not a string; put it in quotes"
                )
            elif name in keys:
                before = f"{keys[name].line}:{keys[name].column}"
                self._problems.error(at, (), f"the key {name} appears twice, first at {before}; remove one")
            else:
                keys[name] = at
                if name == _MERGE and not key.quoted:
                    merged += self._merged_maps(value)
                    continue
                if value.tag:
                    tagged.append(name)
                if value.tag != _RESET:
                    entries[name] = value
        for other in merged:  # keys of the map itself count first, then those of earlier maps
            assert isinstance(other.value, dict)
            new = {name: at for name, at in other.keys.items() if name not in keys}
            entries |= {name: value for name, value in other.value.items() if name in new}
            tagged += (name for name in other.tagged if name in new)
            keys |= new
        size = 1 + len(tagged) + sum(value.size for value in entries.values())
        return YamlNode(place, entries, keys=keys, size=size, chars=chars_in(entries), tagged=tuple(tagged))

    def _merged_maps(self, value: YamlNode) -> list[YamlNode]:
        maps = value.value if isinstance(value.value, list) else [value]
        if all(isinstance(each.value, dict) for each in maps):
            return maps
        self._problems.error(value.place, (_MERGE,), "this needs a map, or a list of maps, such as *defaults")
        return []

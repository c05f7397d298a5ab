"""Finds the definitions of each service, network, volume, secret and config, in all files that a stack has.

They stay YAML here. `!reset` and `!override` remove keys from earlier definitions before anything reads them, so what
they take back causes neither errors nor warnings. `merge` then lays the definitions over each other.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from dataclasses import replace as replace_field
from functools import reduce
from posixpath import basename, dirname, join, normpath
from typing import Any

from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument
from covey.parse.labelled_options import AUTOSCALE

from .files import ReadFile
from .items import Reader, Scope, StackItem, fields, text, texts
from .problems import Path, Problems
from .size import LimitExceeded
from .stray_limits import StrayKey, find_stray_keys
from .tree import YamlNode, parse_yaml
from .variable_sources import VariableSources
from .variables import fill_in

SECTIONS = ("services", "networks", "volumes", "secrets", "configs")
_INCLUDE = {"path": texts, "project_directory": text, "env_file": texts}
_KEYS: Mapping[str, Reader] = {key: lambda item: item for key in ("version", "name", "include", *SECTIONS)}
_NO_EFFECT = {"models": "run the model as a service"}


@dataclass(frozen=True, slots=True)
class StackSource:
    """A file: its path, its name in messages, the folder at which relative paths in it begin, and its variables."""

    path: str
    shown: str
    directory: str
    variables: VariableSources


@dataclass(frozen=True, slots=True)
class Layer:
    """One definition. `file_number` says which file of the command has it, includes it or extends it."""

    item: StackItem
    file_number: int

    def without(self, paths: Iterable[Path]) -> "Layer":
        """Return the definition without the keys at these paths in it."""
        node = self.item.node
        for path in paths:
            node = node.without(path)
        return (
            self if node is self.item.node else replace_field(self, item=replace_field(self.item, node=node))
        )


def with_one_autoscale(layers: Sequence[Layer]) -> list[Layer]:
    """Merge the maps `x-autoscale` of a service into the last definition that has one. Only the whole can be parsed."""
    key = AUTOSCALE.key
    said = {
        at: node
        for at, each in enumerate(layers)
        if (node := each.item.node.get(key)) and node.value is not None
    }
    if len(said) < 2:
        return list(layers)
    found, last = [each.without([(key,)]) for each in layers], max(said)
    item, merged = layers[last].item, reduce(YamlNode.under, said.values())
    least, most = (node.value if (node := merged.get(each)) else None for each in ("min", "max"))
    if isinstance(least, int) and isinstance(most, int) and least > most and not said[last].get("min"):
        item.problems.warn(
            said[last].place,
            (*item.path, key),
            f"the earlier min, {least}, is above this max and is ignored; write min here",
        )
        merged = merged.without(("min",))
    assert isinstance(item.node.value, dict), "it has the key"
    node = replace(item.node, value=item.node.value | {key: merged})
    found[last] = replace_field(layers[last], item=replace_field(item, node=node))
    return found


class Layers:
    """Reads the files of one stack. `sections` has the definitions of each name, the earliest first."""

    def __init__(self, read: ReadFile, problems: Problems) -> None:
        self.sections = {section: dict[str, list[Layer]]() for section in SECTIONS}
        self.stray_keys = list[StrayKey]()
        self._read = read
        self._problems = problems
        self._parsed = dict[tuple[str, str], YamlNode]()
        self._filled = dict[tuple[str, str, VariableSources], YamlNode]()
        self._file_number = self._includes = 0

    def name_in(self, source: StackSource) -> str:
        """Return the `name` that a file has. It is needed before the other variables can be filled in."""
        if node := self._parse(source).get("name"):
            with self._problems.collect(node.place, ("name",)):
                node = self._fill_in(node, ("name",), source)
                return "" if node.value is None else text(StackItem(node, ("name",), self._scope(source)))
        return ""

    def add_files(self, sources: Sequence[StackSource]) -> None:
        """Add the files of the command, with what they include. All but one may be empty."""
        if all(self._parse(source).value is None for source in sources):
            raise InvalidArgument(f"{sources[0].shown} is empty; add services to it")
        for source in sources:
            self._file_number += 1
            self._add(source, ())

    def _add(self, source: StackSource, including: tuple[str, ...]) -> None:
        root = StackItem(self._tree(source), (), self._scope(source))
        if root.node.value is None:  # such as an override file that is commented out
            return
        if not isinstance(root.node.value, dict):
            raise InvalidArgument(f"{root.place}: a stack file must be a map with the key services")
        found: dict[str, StackItem] = fields(root, _KEYS, _NO_EFFECT)
        if include := found.get("include"):
            for entry in include.items() if isinstance(include.node.value, list) else (include,):
                with self._problems.collect(entry.place, entry.path):
                    self._include(entry, (*including, source.path))
        if any(self.sections.values()):
            self._take_back(root.node.tagged_paths())
        for item in (found[section] for section in SECTIONS if section in found):
            with self._problems.collect(item.place, item.path):
                self._add_section(item, source)

    def _take_back(self, paths: Iterable[Path]) -> None:
        for section, *rest in paths:
            known = self.sections.get(section, {})
            if not rest:
                known.clear()
            elif len(rest) == 1:
                known.pop(rest[0], None)
            elif rest[0] in known:
                known[rest[0]] = [layer.without([tuple(rest[1:])]) for layer in known[rest[0]]]

    def _add_section(self, section: StackItem, source: StackSource) -> None:
        known = self.sections[section.path[0]]
        has_services = section.path == ("services",)
        for name, item in section.entries():
            layers = [Layer(item, self._file_number)]
            if has_services and (extends := item.node.get("extends")):
                with self._problems.collect(extends.place, (*item.path, "extends")):
                    layers = self._with_bases(item, source)
            known.setdefault(name, []).extend(layers)
            for node in (layer.item.node for layer in layers):
                self._problems.size_of_stack.add(node.size, len(name) + node.chars)
        if has_services and len(known) > limits.stack_services_max:
            raise LimitExceeded(
                f"there are {len(known)} services; the maximum is {limits.stack_services_max}"
            )

    def _scope(self, source: StackSource) -> Scope:
        return Scope(self._problems, source.directory, source.variables)

    def _parse(self, source: StackSource) -> YamlNode:
        key = (source.path, source.shown)
        if key not in self._parsed:
            if len(self._parsed) >= limits.stack_files_max:
                raise LimitExceeded(
                    f"{source.shown}: a stack can have {limits.stack_files_max} files; merge some"
                )
            data = self._read(source.path)
            assert data is not None
            tree = parse_yaml(data, source.shown, self._problems)
            if isinstance(tree.value, dict):
                self.stray_keys += find_stray_keys(tree)
                used = {name: node for name, node in tree.value.items() if not name.startswith("x-")}
                tree = replace(tree, value=used)  # extensions count where aliases use them
            self._parsed[key] = tree
        return self._parsed[key]

    def _tree(self, source: StackSource) -> YamlNode:
        """Return the tree of a file with its variables filled in."""
        key = (source.path, source.shown, source.variables)
        if key not in self._filled:
            self._filled[key] = tree = self._fill_in(self._parse(source), (), source)
            self._problems.size_of_files.add(tree.size, tree.chars)
        return self._filled[key]

    def _fill_in(self, node: YamlNode, path: Path, source: StackSource) -> YamlNode:
        variables = source.variables
        return fill_in(node, path, variables.lookup, self._problems, as_compose=variables.as_compose)

    # --- extends -----------------------------------------------------------------------------------

    def _with_bases(self, item: StackItem, source: StackSource) -> list[Layer]:
        """Return the services that this one extends, the farthest first, and then itself."""
        layers, taken_back = list[Layer](), list[Path]()
        chain = [f"{source.shown} {item.path[-1]}"]
        while True:
            layers.append(Layer(item, self._file_number).without(taken_back))
            taken_back += item.node.tagged_paths()
            node = item.node.get("extends")
            if node is None or node.value is None:
                return layers[::-1]
            name, source = self._base(StackItem(node, (*item.path, "extends"), item.scope), source)
            if (this := f"{source.shown} {name}") in chain:
                raise InvalidArgument(f"services extend each other in a cycle: {' -> '.join((*chain, this))}")
            if len(chain) > limits.stack_chain_max:
                raise LimitExceeded(
                    f"more than {limits.stack_chain_max} services extend each other in a row; merge some"
                )
            chain.append(this)
            services = self._tree(source).get("services")
            known = services.value if services and isinstance(services.value, dict) else {}
            if name not in known:
                raise InvalidArgument(
                    f"{source.shown} has no service {name!r}; it has {', '.join(known) or 'none'}"
                )
            item = StackItem(known[name], ("services", name), self._scope(source))

    def _base(self, extends: StackItem, source: StackSource) -> tuple[str, StackSource]:
        """Return the name and the file of the service that `extends` names."""
        if not isinstance(extends.node.value, dict):
            return text(extends), source
        said: dict[str, str] = fields(extends, {"service": text, "file": text})
        if file := said.get("file"):
            path = extends.scope.absolute(file)
            shown = normpath(join(dirname(source.shown), file))
            source = StackSource(path, shown, dirname(path), source.variables)
        return said.get("service", ""), source

    # --- include -----------------------------------------------------------------------------------

    def _include(self, entry: StackItem, including: tuple[str, ...]) -> None:
        for source in _included(entry):
            if source.path in including:
                names = " -> ".join(map(basename, (*including, source.path)))
                raise InvalidArgument(f"files include each other in a cycle: {names}")
            if len(including) > limits.stack_chain_max:
                raise LimitExceeded(
                    f"more than {limits.stack_chain_max} files include each other in a row; merge some"
                )
            self._includes += 1
            if self._includes > limits.stack_includes_max:
                raise LimitExceeded(
                    f"files are included more than {limits.stack_includes_max} times; include each one once"
                )
            self._add(source, including)


def _included(entry: StackItem) -> Iterator[StackSource]:
    """Yield the files of an entry of `include`. They share the folder of the first one, and its variables."""
    is_map = isinstance(entry.node.value, dict)
    said: dict[str, Any] = fields(entry, _INCLUDE) if is_map else {"path": (text(entry),)}
    paths: Sequence[str] = said.get("path", ())
    if not paths:
        raise InvalidArgument("this has no path; write the file to include")
    if remote := next((path for path in paths if "://" in path), None):
        raise InvalidArgument(f"{remote!r} is not a local file; download it, and write its path")
    scope = entry.scope
    folder = scope.absolute(said.get("project_directory", dirname(paths[0])))
    named = [scope.absolute(path) for path in said.get("env_file", ())]
    variables = scope.variables.for_included(named or [join(folder, ".env")], required=bool(named))
    for path in paths:
        yield StackSource(
            scope.absolute(path), normpath(join(dirname(entry.place.file), path)), folder, variables
        )

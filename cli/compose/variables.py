"""Fills in variables: `$NAME`, `${NAME}`, `${NAME:-default}` and the other forms of Compose.

With a colon, an empty variable counts as missing. `$$` stands for a dollar sign, and so does a `$` that begins no
variable. Only values are filled in, not keys. The result is text; whoever needs a number or a truth value reads it from
there. Errors do not quote the text, which can hold a password.

As in Docker's stacks, a default ends at the first `}` that closes no variable in it: with `H=box`, `${H:-{a}}` is
`box}`. Compose reads `box`, so a deploy of a stack refuses such a value.
"""

import re
from collections.abc import Callable
from contextlib import suppress

from msgspec import Struct
from msgspec.structs import asdict, replace

from covey import limits
from covey.errors import InvalidArgument
from covey.model.templates.credentials import credentials_in, names_credential

from .problems import Path, Problems
from .size import LimitExceeded
from .tree import YamlNode, chars_in

VariableLookup = Callable[[str], str | None]
"""Returns the value of a variable, or None if it is not set."""

NamedValue = tuple[str, str | None]
"""A name with its value, or with None."""

BRACES_DIFFER = (
    "the first } ends the default of a variable, as in Docker's stacks, so Compose gets another value here; "
    "put the default into a variable of its own"
)

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_OPERATOR = re.compile(r":?[-?+]")
_DOCKER_BRACES, _COMPOSE_BRACES = re.compile(r"\$\{|\}"), re.compile(r"\{|\}")
_BARE_BRACE = re.compile(r"(?<!\$)\{")
_NEXT_PART = re.compile(r"[/@&;,].*", re.DOTALL)
"""Plans hide this too, to be safe. It is mostly a host, a path or another setting, which may be empty."""
_COMMANDS = ("command", "entrypoint")
_ESCAPE = "write $$ for a dollar sign"


class FilledText(Struct, frozen=True):
    """A text with its variables filled in. `unset` are those that have neither a value nor a default."""

    text: str
    unset: tuple[str, ...]
    used: tuple[NamedValue, ...]
    braces_differ: bool
    unset_credentials: tuple[str, ...] = ()
    """Those of `unset` that are named like a credential, or stand in the place of one."""


class FilledNode(YamlNode, kw_only=True):
    """A value of a file in which variables were filled in."""

    filled: FilledText


def bounded(lookup: VariableLookup) -> VariableLookup:
    """Return a lookup that raises `LimitExceeded` once it has given too much. Each line `A=$A$A` doubles a value."""
    given = 0

    def counting(name: str) -> str | None:
        nonlocal given
        value = lookup(name)
        given += len(value or "")
        if given > limits.stack_variables_chars_max:
            raise LimitExceeded(
                f"variables fill in more than {limits.stack_variables_chars_max} characters; "
                "check for recursive variables"
            )
        return value

    return counting


def unset_warning(name: str) -> str:
    """Say that a variable is not set, and what to do."""
    return f"the variable {name} is not set; set it in the shell or in .env, or write ${{{name}:-}} if it may be empty"


def fill_in(
    node: YamlNode, path: Path, lookup: VariableLookup, problems: Problems, *, as_compose: bool
) -> YamlNode:
    """Return the node with all its variables filled in. Nodes without variables stay the same ones."""

    def inner(key: str, value: YamlNode) -> YamlNode:
        return fill_in(value, (*path, key), lookup, problems, as_compose=as_compose)

    match node.value:
        case str() if "$" in node.value:
            with problems.collect(node.place, path):
                filled = substitute(node.value, lookup, as_compose=as_compose)
                problems.variables[path] = node.value
                if any(key in _COMMANDS for key in path) or any(names_credential(n) for n, _ in filled.used):
                    problems.unquotable[path] = filled.text
                for name in filled.unset:
                    problems.warn_once(node.place, path, unset_warning(name))
                return FilledNode(
                    **asdict(replace(node, value=filled.text, chars=len(filled.text))), filled=filled
                )
            return node
        case list() as items:
            new = [inner(str(number), item) for number, item in enumerate(items)]
            changed = any(after is not before for after, before in zip(new, items, strict=True))
            return replace(node, value=new, chars=chars_in(new)) if changed else node
        case dict() as entries:
            values = {key: inner(key, value) for key, value in entries.items()}
            changed = any(values[key] is not value for key, value in entries.items())
            return replace(node, value=values, chars=chars_in(values)) if changed else node
        case _:
            return node


def substitute(text: str, lookup: VariableLookup, *, as_compose: bool = False) -> FilledText:
    """Fill in the variables of a text. Raises `InvalidArgument` for a missing required one, and for a wrong `${`."""
    filled = _substitute(text, lookup, as_compose)
    passwords = ""
    if filled.unset:
        marks = {name: f"\0{name}\0" for name in filled.unset}
        with suppress(InvalidArgument):  # the marks chose a `${NAME:+...}` that cannot be filled in
            marked = _substitute(text, lambda name: marks.get(name) or lookup(name), as_compose)
            passwords = " ".join(_NEXT_PART.sub("", each) for each in credentials_in(marked.text))
    credentials = (name for name in filled.unset if names_credential(name) or f"\0{name}\0" in passwords)
    return replace(filled, unset_credentials=tuple(credentials))


def _substitute(text: str, lookup: VariableLookup, as_compose: bool) -> FilledText:
    docker = _Substitution(lookup, _DOCKER_BRACES)
    filled, differs = docker.fill(text), False
    if _BARE_BRACE.search(text):
        compose = _Substitution(lookup, _COMPOSE_BRACES)
        with suppress(InvalidArgument):  # the braces are not in pairs, so there is no second way to read them
            other = compose.fill(text)
            if as_compose:
                return FilledText(other, tuple(compose.unset), tuple(compose.used), braces_differ=False)
            differs = other != filled
    return FilledText(filled, tuple(docker.unset), tuple(docker.used), differs)


class _Substitution:
    """`braces` finds those that count for the end of a default: `${H:-{a}}` ends at the first } for Docker."""

    def __init__(self, lookup: VariableLookup, braces: re.Pattern[str]) -> None:
        self.unset = dict[str, None]()
        self.used = dict[NamedValue, None]()
        self._lookup = lookup
        self._braces = braces

    def fill(self, text: str, depth: int = 0) -> str:
        if depth > limits.stack_variables_depth_max:
            raise InvalidArgument(
                "the defaults of variables contain too many others; set the variables instead"
            )
        found, at = list[str](), 0
        while (dollar := text.find("$", at)) >= 0:
            found.append(text[at:dollar])
            at = dollar + 1
            if text.startswith("{", at):
                end = self._closing_brace(text, dollar)
                found.append(self._braced(text[at + 1 : end], depth))
                at = end + 1
            elif name := _NAME.match(text, at):
                found.append(self._value(name[0]))
                at = name.end()
            else:
                found.append("$")
                if text.startswith("$", at):
                    at += 1
        return "".join((*found, text[at:]))

    def _value(self, name: str) -> str:
        value = self._lookup(name)
        self.used[name, value] = None
        if value is None:
            self.unset[name] = None
        return value or ""

    def _closing_brace(self, text: str, at: int) -> int:
        depth = 0
        for brace in self._braces.finditer(text, at):
            depth += -1 if brace[0] == "}" else 1
            if not depth:
                return brace.start()
        raise InvalidArgument(f"a ${{ in this text has no }}; {_ESCAPE}")

    def _braced(self, inside: str, depth: int) -> str:
        name = _NAME.match(inside)
        if name is None:
            raise InvalidArgument(
                f"a ${{ in this text names no variable; write it like ${{NAME}}, and {_ESCAPE}"
            )
        if name[0] == inside:
            return self._value(inside)
        operator = _OPERATOR.match(inside, name.end())
        if operator is None:
            raise InvalidArgument(
                "a ${...} in this text is not a variable; use ${NAME}, ${NAME:-default} or ${NAME:?error}"
            )
        value, other = self._lookup(name[0]), inside[operator.end() :]
        missing = not value if operator[0].startswith(":") else value is None
        if value != "":  # the text says what an empty one means
            self.used[name[0], value] = None
        match operator[0][-1]:
            case "-":
                return self.fill(other, depth + 1) if missing else value or ""
            case "+":
                return "" if missing else self.fill(other, depth + 1)
            case _ if missing:
                said = f": {self.fill(other, depth + 1)}" if other else ""
                raise InvalidArgument(
                    f"the variable {name[0]} is missing{said}; set it in the shell or in .env"
                )
            case _:
                return value or ""

"""Fills in variables: `$NAME`, `${NAME}`, `${NAME:-default}` and the other forms of Compose.

With a colon, an empty variable counts as missing. `$$` stands for a dollar sign, and so does a `$` that begins no
variable. Only values are filled in, not keys. The result is text; whoever needs a number or a truth value reads it from
there. Errors do not quote the text, which can hold a password.
"""

import re
from collections.abc import Callable

from msgspec import Struct
from msgspec.structs import replace

from covey import limits
from covey.errors import InvalidArgument

from .problems import LimitExceeded, Path, Problems
from .tree import YamlNode

VariableLookup = Callable[[str], str | None]
"""Returns the value of a variable, or None if it is not set."""

BRACES_DIFFER = (
    "the first } ends the default of a variable, as in Docker's stacks, so Compose gets another value here; "
    "put the default into a variable of its own"
)

_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_OPERATOR = re.compile(r":?[-?+]")
_DOCKER_BRACES, _COMPOSE_BRACES = re.compile(r"\$\{|\}"), re.compile(r"\{|\}")
_BARE_BRACE = re.compile(r"(?<!\$)\{")
_ESCAPE = "write $$ for a dollar sign"


class FilledText(Struct, frozen=True):
    """A text with its variables filled in. `unset` are those that have neither a value nor a default."""

    text: str
    unset: tuple[str, ...]
    braces_differ: bool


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


_CREDENTIAL = re.compile("PASS|PWD|SECRET|TOKEN|KEY", re.IGNORECASE)  # an empty one may admit everybody


def fill_in(node: YamlNode, path: Path, lookup: VariableLookup, problems: Problems) -> YamlNode:
    """Return the node with all its variables filled in. Nodes without variables stay the same ones."""
    match node.value:
        case str() if "$" in node.value:
            with problems.collect(node.place, path):
                filled = substitute(node.value, lookup)
                problems.variables[path] = node.value
                for name in filled.unset:
                    problems.warn_once(
                        node.place,
                        path,
                        f"the variable {name} is not set, so it is empty; set it in the shell or in .env, "
                        f"or write ${{{name}:-}}",
                        is_risk=bool(_CREDENTIAL.search(name)) or "volumes" in path,
                    )
                if filled.braces_differ:
                    problems.warn(node.place, path, BRACES_DIFFER)
                return replace(node, value=filled.text)
            return node
        case list() as items:
            new = [fill_in(item, (*path, str(number)), lookup, problems) for number, item in enumerate(items)]
            changed = any(after is not before for after, before in zip(new, items, strict=True))
            return replace(node, value=new) if changed else node
        case dict() as entries:
            inner = {key: fill_in(value, (*path, key), lookup, problems) for key, value in entries.items()}
            changed = any(inner[key] is not value for key, value in entries.items())
            return replace(node, value=inner) if changed else node
        case _:
            return node


def substitute(text: str, lookup: VariableLookup) -> FilledText:
    """Fill in the variables of a text. Raises `InvalidArgument` for a missing required one, and for a wrong `${`."""
    docker = _Substitution(lookup, _DOCKER_BRACES)
    filled = docker.fill(text)
    differs = False
    if _BARE_BRACE.search(text):
        try:
            differs = _Substitution(lookup, _COMPOSE_BRACES).fill(text) != filled
        except InvalidArgument:  # the braces are not in pairs, so there is no second way to read them
            differs = False
    return FilledText(filled, tuple(docker.unset), differs)


class _Substitution:
    """`braces` finds those that count for the end of a default: `${H:-{a}}` ends at the first } for Docker."""

    def __init__(self, lookup: VariableLookup, braces: re.Pattern[str]) -> None:
        self.unset = dict[str, None]()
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

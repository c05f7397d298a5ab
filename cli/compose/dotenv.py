"""Reads `.env`, the file with variables beside a stack file, as Compose does. Messages never quote a value.

python-dotenv reads many lines differently: it knows neither `$NAME` nor `\\$`, and accepts a quote that is not closed.
"""

import re
from collections.abc import Iterator, Mapping

from msgspec import Struct

from covey.errors import InvalidArgument

from .problems import Place, Problems, StackError
from .size import LimitExceeded
from .tree import is_in_typographic_quotes
from .variables import NamedValue, VariableLookup, bounded, substitute

_BLANK = re.compile(r"(?:\s++|#.*+)*+")
_NAME = re.compile(
    r"(?:export[^\S\n]++)?(?P<name>[\w.\[\]-]++)[^\S\n]*+(?:(?P<equals>[=:])[^\S\n]*+|$)", re.M
)
_REST_OF_LINE = re.compile(".*")
_QUOTED = {quote: re.compile(rf"{quote}((?:[^{quote}\\]++|\\.)*+){quote}", re.DOTALL) for quote in "'\""}
_ESCAPED = re.compile(r"\\(0[0-9]{0,3}|.)", re.DOTALL)
_OCTAL = re.compile("0[0-3][0-7]{2}")
_MEANINGS = {"$": "$$", **dict(zip('abfnrtv"\\', '\a\b\f\n\r\t\v"\\', strict=True))}
_UNSET = (
    "a $ begins a variable that is not set; set it, or put the value in single quotes to keep it as it is"
)
"""The variable is not named: it can be a part of a password."""


class VariableLine(Struct, frozen=True):
    """Where a variable got its value, and from which others. `fault` says why the value is incomplete or missing."""

    place: Place
    used: tuple[NamedValue, ...] = ()
    lacks_credential: bool = False
    fault: str = ""


def parse_dotenv(
    text: str,
    name: str,
    outer: VariableLookup,
    problems: Problems,
    earlier: Mapping[str, str] = {},
    lines: dict[NamedValue, VariableLine] | None = None,
) -> dict[str, str]:
    """Add the variables of a `.env` file to `earlier` ones. Values can use `outer` variables, and then those before them.

    Lines that are no variables are left out with a warning: the file may be meant for something else. Wrong quotes raise
    `StackError`, because it is not known where the value ends. `lines` gets what a deploy checks if it uses a variable.
    """
    found, lines = dict(earlier), {} if lines is None else lines
    lookup = bounded(lambda key: found.get(key) if (known := outer(key)) is None else known)
    for place, key, template in _statements(text, name, problems):
        problems.size_of_files.add(1)
        if template is None:
            if (inherited := outer(key)) is not None:
                found[key] = inherited
            continue
        try:
            filled = substitute(template, lookup, as_compose=True)
            problems.size_of_files.add(chars=max(len(filled.text) - len(template), 0))
        except LimitExceeded as error:
            raise StackError.at(place, (key,), str(error)) from None
        except InvalidArgument as error:
            problems.warn(place, (), f"{key} is ignored: {error}")
            lines[key, None] = VariableLine(place, fault=str(error))
            continue
        found[key] = filled.text
        lines[key, filled.text] = VariableLine(
            place, filled.used, bool(filled.unset_credentials), _UNSET if filled.unset else ""
        )
        if filled.unset:
            problems.warn(place, (key,), _UNSET)
    return found


def _statements(text: str, file: str, problems: Problems) -> Iterator[tuple[Place, str, str | None]]:
    """Yield each name with its value, in which variables are still to be filled in. A name alone has None."""
    at = counted = 0
    line, last_quoted = 1, ""
    while (start := _end(_BLANK, text, at)) < len(text):
        line, counted = line + text.count("\n", counted, start), start
        place, name = Place(file, line, 1), _NAME.match(text, start)
        if name is None and last_quoted and "\n" not in text[at:start]:
            remedy = "write \\ before a quote that is a part of the value"
            raise StackError.at(place, (last_quoted,), f"there is text after the closing quote; {remedy}")
        last_quoted = ""
        if name is None:
            problems.warn(place, (), "this line is not NAME=VALUE, so it is ignored")
            at = _end(_REST_OF_LINE, text, start)
        elif not name["equals"]:
            at = name.end()
            yield place, name["name"], None
        elif (quote := text[name.end() : name.end() + 1]) not in _QUOTED:
            at = _end(_REST_OF_LINE, text, name.end())
            value = text[name.end() : at].partition(" #")[0].rstrip()
            if is_in_typographic_quotes(value):
                problems.warn(
                    place,
                    (name["name"],),
                    "the typographic quotes are a part of the value; write \" or ' around it",
                )
            yield place, name["name"], value
        elif quoted := _QUOTED[quote].match(text, name.end()):
            at, last_quoted = quoted.end(), name["name"]
            yield place, name["name"], _in_double(quoted[1]) if quote == '"' else _in_single(quoted[1])
        else:
            remedy = f"write another {quote} at the end of the value"
            raise StackError.at(place, (name["name"],), f"this quote is not closed; {remedy}")


def _end(pattern: re.Pattern[str], text: str, at: int) -> int:
    found = pattern.match(text, at)
    assert found is not None, "the pattern matches the empty text"
    return found.end()


def _in_single(text: str) -> str:
    """In single quotes, only `\\'` is an escape, and there are no variables."""
    return _ESCAPED.sub(lambda found: "'" if found[1] == "'" else found[0], text).replace("$", "$$")


def _in_double(text: str) -> str:
    """In double quotes, a backslash stays unless it begins a known escape. `\\0101` is octal; other digits lose the 0."""

    def meaning(found: re.Match[str]) -> str:
        if _OCTAL.fullmatch(found[1]):
            return chr(int(found[1], 8))
        return _MEANINGS.get(found[1], "\\" + found[1].removeprefix("0"))

    return _ESCAPED.sub(meaning, text)

"""What earlier releases made of `.env`, mistakes included. No stack gets these values.

A database may have been set up with a password that they garbled, so a deploy names the variables that differ now.
"""

import re

from covey.errors import InvalidArgument

from .variables import VariableLookup, bounded, substitute

_LINE = re.compile(r"(?:export\s+)?(?P<name>[A-Za-z_][A-Za-z0-9_.-]*)\s*[=:]\s*(?P<value>.*)")
_QUOTED = re.compile(
    r"""'(?P<plain>[^']*)'\s*(?:\#.*)?|"(?P<double>(?:[^"\\]|\\.)*+)"\s*(?:\#.*)?""", re.DOTALL
)
_COMMENT = re.compile(r"(^|\s)#.*")
_ESCAPED = re.compile(r"\\(.)", re.DOTALL)
_LONE_DOLLAR = re.compile(r"\$(?![A-Za-z_{])")
_MEANINGS = {"n": "\n", "r": "\r", "t": "\t"}


def earlier_values(text: str, shell: VariableLookup) -> dict[str, str]:
    """Return the variables that earlier releases found in a `.env` file."""
    found = dict[str, str]()
    lookup = bounded(lambda name: found.get(name) if (known := shell(name)) is None else known)
    lines = iter(text.split("\n"))
    for line in lines:
        if parsed := _LINE.fullmatch(line.strip()):
            parts, quote = [parsed["value"]], parsed["value"][:1]
            if quote in ("'", '"') and parts[0].count(quote) < 2:
                for following in lines:
                    parts.append(following)
                    if quote in following:
                        break
            if (value := _value("\n".join(parts), lookup)) is not None:
                found[parsed["name"]] = value
    return found


def _value(text: str, lookup: VariableLookup) -> str | None:
    """Return None for what they left out."""
    quoted = _QUOTED.fullmatch(text.strip())
    if quoted and quoted["plain"] is not None:
        return quoted["plain"]
    template = quoted["double"] if quoted else _COMMENT.sub("", text).strip()
    if _LONE_DOLLAR.search(template.replace("$$", "")):
        return None
    try:
        filled = substitute(template, lookup).text
    except InvalidArgument:
        return None
    return _ESCAPED.sub(lambda found: _MEANINGS.get(found[1], found[1]), filled) if quoted else filled

"""The user's page for a maintenance, in the form that proxies send. Pure."""

import re

_KEEPS_LINES = re.compile(r"(<(pre|textarea|script)\b[^<>]*>)(.*?)(?=</\2|\Z)", re.IGNORECASE | re.DOTALL)
_TEXT = re.compile(r"<[^<>]*>|(\n)")


def in_one_line(html: str) -> str:
    """Return HTML that looks the same without line breaks. HAProxy would write those as `%0A`."""
    return _KEEPS_LINES.sub(_with_other_breaks, re.sub(r"\r\n?", "\n", html)).replace("\n", " ")


def _with_other_breaks(element: re.Match[str]) -> str:
    tag, name, content = element.groups()
    if name.lower() != "script":
        return tag + _TEXT.sub(lambda each: "&#10;" if each[1] else each[0], content)
    # JavaScript also ends a line, and so a comment, at a line separator.
    return element[0] if "json" in tag.lower() else tag + content.replace("\n", "\N{LINE SEPARATOR}")

"""The lexer: splits a template into literal texts and the tokens of its actions."""

import re
from collections.abc import Iterator
from typing import Literal

from msgspec import Struct

from .syntax import GoTemplateFault

_BLANKS = " \t\r\n"
_OPEN = re.compile(r"\{\{(-(?=[ \t\r\n]))?")
_CLOSE = re.compile(r"[ \t\r\n]+(-)\}\}|[ \t\r\n]*\}\}")
_BLANK = re.compile(r"[ \t\r\n]+")
_COMMENT = re.compile(r"[ \t\r\n]*/\*.*?\*/", re.DOTALL)
_TOKEN = re.compile(
    r"""(?P<fields>(?:\.[^\W\d]\w*)+)
      | (?P<number>[+-]?(?:0[xX][0-9a-fA-F_]+ | 0[oO]?[0-7_]+(?![0-9.eE]) | 0[bB][01_]+
          | (?:[0-9][0-9_]*(?:\.[0-9]*)? | \.[0-9]+)(?:[eE][+-]?[0-9]+)?))
      | (?P<variable>\$\w*)
      | (?P<word>[^\W\d]\w*)
      | (?P<quoted>"(?:[^"\\\n]|\\[^\n])*")
      | (?P<raw>`[^`]*`)
      | (?P<sign>:=|[=|(),.])""",
    re.VERBOSE,
)
_DIGIT_FIELDS = re.compile(r"(?P<fields>(?:\.\w+)+)")
_ESCAPE = re.compile(
    r"""\\(?:(?P<plain>[abfnrtv\\"])|x(?P<x>[0-9a-fA-F]{2})|u(?P<u>[0-9a-fA-F]{4})|U(?P<U>[0-9a-fA-F]{8})"""
    r"""|(?P<octal>[0-7]{3}))|\\(?P<bad>.)"""
)
_PLAIN = dict(zip('abfnrtv\\"', '\a\b\f\n\r\t\v\\"', strict=True))
_CODE_POINT_MAX = 0x10FFFF

LexerFaultKind = Literal["comment", "unclosed", "character"]


class LexerFault(GoTemplateFault):
    """A text that cannot be split into tokens. `kind` is for callers that have remedies of their own."""

    def __init__(self, kind: LexerFaultKind, message: str, at: int) -> None:
        super().__init__(message, at)
        self.kind: LexerFaultKind = kind


class Token(Struct, frozen=True):
    """A piece of a template. `kind` is `text`, `close` (the end of an action), or a group of the pattern above."""

    kind: str
    text: str
    at: int

    @property
    def end(self) -> int:
        """The position after the token."""
        return self.at + len(self.text)


def tokens(text: str, *, backslashes: bool, digit_fields: bool = False) -> Iterator[Token]:
    r"""Yield the tokens, in time linear in the text. Raises `LexerFault`.

    With `backslashes`, `\t` and `\n` in literal text are a tab and a line end. With `digit_fields`, the name of a field
    may begin with a digit, so `.5` is a field and not a number.
    """
    at, trim = 0, False
    while True:
        start = text.find("{{", at)
        literal = text[at:] if start < 0 else text[at:start]
        literal = unescaped(literal) if backslashes else literal
        literal = literal.lstrip(_BLANKS) if trim else literal
        opening = _OPEN.match(text, start) if start >= 0 else None
        yield Token("text", literal.rstrip(_BLANKS) if opening and opening[1] else literal, at)
        if opening is None:
            return
        comment = _COMMENT.match(text, opening.end())
        at = comment.end() if comment else opening.end()
        while (closing := _CLOSE.match(text, at)) is None:
            if comment:
                raise LexerFault(
                    "comment", "a template comment needs its own braces; write {{/* ... */}}", start
                )
            token = _token(text, at, start, digit_fields=digit_fields)
            yield token
            at = token.end
        if not comment:
            yield Token("close", "", closing.start())
        at, trim = closing.end(), bool(closing[1])


def unescaped(text: str) -> str:
    r"""Replace `\t` and `\n`, as Docker's client does for the user of a shell."""
    return text.replace("\\t", "\t").replace("\\n", "\n")


def _token(text: str, at: int, start: int, *, digit_fields: bool) -> Token:
    if blank := _BLANK.match(text, at):
        at = blank.end()
    if at >= len(text):
        raise LexerFault("unclosed", "these braces are not closed; write }} at the end", start)
    found = (_DIGIT_FIELDS.match(text, at) if digit_fields else None) or _TOKEN.match(text, at)
    if found is None or found.lastgroup is None:
        if text[at] in "\"'`":
            raise LexerFault(
                "character", 'this string is not terminated; write it in double quotes: "text"', at
            )
        raise LexerFault(
            "character", f"{text[at]!r} is unexpected here; write a field such as {{{{.Name}}}}", at
        )
    return Token(found.lastgroup, found[0], at)


def unquote(kind: str, literal: str) -> str:
    """Return the value of a `quoted` or `raw` token. Raises `GoTemplateFault` with a message that lacks its subject."""
    inner = literal[1:-1]
    return inner.replace("\r", "") if kind == "raw" else _ESCAPE.sub(_character, inner)


def _character(escape: re.Match[str]) -> str:
    if escape["plain"]:
        return _PLAIN[escape["plain"]]
    number = (
        int(escape["octal"], 8)
        if escape["octal"]
        else int(escape["x"] or escape["u"] or escape["U"] or "0", 16)
    )
    surrogate = 0xD800 <= number <= 0xDFFF
    # Go's \x and octal escapes are bytes. Only those that are complete characters are supported.
    byte = escape["u"] is None and escape["U"] is None
    if escape["bad"] or surrogate or number > (0x7F if byte else _CODE_POINT_MAX):
        raise GoTemplateFault(
            f"has the escape {escape[0]!r}, which is not valid in a string; write the character itself"
        )
    return chr(number)

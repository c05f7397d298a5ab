"""Builds the parts of a template from its tokens."""

from collections.abc import Collection, Iterable
from typing import Any

from .syntax import (
    Block,
    FieldChain,
    Function,
    GoTemplateFault,
    Literal,
    LoopExit,
    Operand,
    Part,
    Pipeline,
    Variable,
)
from .tokens import Token, unescaped, unquote

_DEPTH_MAX = 50  # of blocks and brackets in each other
_NUMBER_CHARS_MAX = 1_000  # Python refuses to print numbers that are some times as long
_CONSTANTS = {"true": True, "false": False, "nil": None}
_BLOCKS = ("if", "with", "range")
_MISSING = ("define", "template", "block", "call", "js")


class Parser:
    """Reads the tokens from first to last, with one function for each construct."""

    def __init__(self, tokens: Iterable[Token], functions: Collection[str], *, backslashes: bool) -> None:
        self._functions = functions
        self._tokens = list(tokens)
        self._next = 0
        self._backslashes = backslashes
        self._variables = {"$": None}  # the innermost are the last
        self._depth = 0
        self._loops = 0

    def parse(self) -> tuple[Part, ...]:
        """Return the parts of the whole template. Raises `GoTemplateFault`."""
        parts, _ = self._body(())
        return parts

    def _body(self, ends: Collection[str]) -> tuple[tuple[Part, ...], Token]:
        """Read parts up to one of the words in `ends`, which is returned, or to the end of the template."""
        parts = list[Part]()
        while True:
            text = self._take()
            if text.text:
                parts.append(text.text)
            if self._next < len(self._tokens) and self._peek().kind == "text":
                continue  # because there was a comment in between
            if self._next == len(self._tokens):
                if ends:
                    raise GoTemplateFault("a block has no end; write {{end}} after it", text.end)
                return tuple(parts), text
            word = self._peek()
            if word.kind == "word" and word.text in ("end", "else"):
                if word.text not in ends:
                    raise GoTemplateFault(f"there is no block for this {word.text}; leave it out", word.at)
                self._next += 1
                return tuple(parts), word
            parts.append(self._action(word))

    def _action(self, word: Token) -> Part:
        if word.kind == "word" and word.text in _BLOCKS:
            self._next += 1
            return self._block(word)
        if word.kind == "word" and word.text in ("break", "continue"):
            self._next += 1
            if not self._loops:
                raise GoTemplateFault(f"{word.text} works inside {{{{range}}}} only; leave it out", word.at)
            self._close()
            return LoopExit(word.text)
        pipeline = self._pipeline()
        self._close()
        return pipeline

    def _block(self, word: Token) -> Block:
        """Read a block after its first word, up to its end."""
        self._enter(word.at)
        outer = len(self._variables)
        value = self._pipeline(in_range=word.text == "range")
        self._close()
        if word.text == "range":
            self._loops += 1
        body, ending = self._body(("end", "else"))
        if word.text == "range":
            self._loops -= 1
        otherwise: tuple[Part, ...] = ()
        if ending.text == "else" and (again := self._peek()).kind == "word" and again.text in ("if", "with"):
            self._next += 1
            otherwise = (self._block(again),)  # which reads the end of this block, too
        else:
            self._close()
            if ending.text == "else":
                otherwise, _ = self._body(("end",))
                self._close()
        while len(self._variables) > outer:
            self._variables.popitem()
        self._depth -= 1
        return Block(word.text, value, body, otherwise)

    def _pipeline(self, *, in_range: bool = False) -> Pipeline:
        start = self._peek()
        names, declares = self._assigned(in_range=in_range)
        commands = [self._command()]
        while self._at("|"):
            self._next += 1
            commands.append(self._command())
        if declares:
            self._variables.update(dict.fromkeys(names))
        return Pipeline(start.at, tuple(commands), tuple(names), declares)

    def _assigned(self, *, in_range: bool) -> tuple[list[str], bool]:
        """Read the variables before `:=` or `=`, if there are any, and return whether they are new."""
        start, names = self._next, list[str]()
        while self._peek().kind == "variable":
            names.append(self._take().text)
            if in_range and len(names) == 1 and self._at(","):
                self._next += 1
                continue
            if self._at(":=") or self._at("="):
                sign = self._take()
                for name in names if sign.text == "=" else ():
                    self._require_variable(name, sign.at)
                return names, sign.text == ":="
            break
        self._next = start
        return [], False

    def _command(self) -> tuple[Operand, ...]:
        operands = list[Operand]()
        while not (self._peek().kind == "close" or self._at("|") or self._at(")")):
            operands.append(self._operand())
        if not operands:
            raise GoTemplateFault("a value is missing here; write a field such as .Name", self._peek().at)
        return tuple(operands)

    def _operand(self) -> Operand:
        token = self._take()
        operand = self._single(token)
        following = self._peek()
        if (
            following.kind == "fields"
            and following.at == self._tokens[self._next - 1].end
            and token.text != "."
        ):
            self._next += 1
            if isinstance(operand, Literal | Function | FieldChain):
                raise GoTemplateFault(
                    "only a field, a variable or brackets have fields; write a space before it", following.at
                )
            return FieldChain(following.at, operand, _names(following))
        return operand

    def _single(self, token: Token) -> Operand:
        match token.kind, token.text:
            case "fields", _:
                return FieldChain(token.at, Variable(token.at, "."), _names(token))
            case "sign", ".":
                return Variable(token.at, ".")
            case "sign", "(":
                self._enter(token.at)
                inner = self._pipeline()
                if not self._at(")"):
                    raise GoTemplateFault("this bracket is not closed; write ) after it", token.at)
                self._next += 1
                self._depth -= 1
                return inner
            case "variable", name:
                self._require_variable(name, token.at)
                return Variable(token.at, name)
            case "word", word if word in _CONSTANTS:
                return Literal(token.at, _CONSTANTS[word])
            case "word", word if word in self._functions:
                return Function(token.at, word)
            case "word", word:
                hint = (
                    f"write .{word} for a field"
                    if word[0].isupper()
                    else f"use one of {', '.join(self._functions)}"
                )
                reason = "is not supported here" if word in _MISSING else "is not a function"
                raise GoTemplateFault(f"{word} {reason}; {hint}", token.at)
            case "number", number:
                return Literal(token.at, _number(number, token.at))
            case "quoted" | "raw", _:
                return Literal(token.at, self._string(token))
            case _, sign:
                raise GoTemplateFault(f"{sign} is unexpected here; leave it out", token.at)

    def _string(self, token: Token) -> str:
        text = unescaped(token.text) if self._backslashes and token.kind == "raw" else token.text
        try:
            return unquote(token.kind, text)
        except GoTemplateFault as fault:
            raise GoTemplateFault(f"the text {fault}", token.at) from None

    def _require_variable(self, name: str, at: int) -> None:
        if name not in self._variables:
            raise GoTemplateFault(
                f"there is no variable {name} here; set it before with {{{{{name} := ...}}}}", at
            )

    def _enter(self, at: int) -> None:
        self._depth += 1
        if self._depth > _DEPTH_MAX:
            raise GoTemplateFault(f"more than {_DEPTH_MAX} blocks or brackets are nested; use fewer", at)

    def _close(self) -> None:
        token = self._take()
        if token.kind != "close":
            raise GoTemplateFault(f"{token.text} is unexpected here; write }}}} before it", token.at)

    def _peek(self) -> Token:
        return self._tokens[self._next]

    def _take(self) -> Token:
        token = self._tokens[self._next]
        self._next += 1
        return token

    def _at(self, sign: str) -> bool:
        token = self._peek()
        return token.kind == "sign" and token.text == sign


def _names(token: Token) -> tuple[str, ...]:
    return tuple(token.text[1:].split("."))


def _number(text: str, at: int) -> Any:
    plain = text.replace("_", "")
    if len(plain) > _NUMBER_CHARS_MAX:
        raise GoTemplateFault(f"{text[:40]}... is too long for a number; write it in quotes", at)
    try:
        if plain.lstrip("+-").isdecimal():
            return int(plain, 8 if plain.lstrip("+-").startswith("0") else 10)
        return int(plain, 0) if plain.lstrip("+-")[:2].lower() in ("0x", "0o", "0b") else float(plain)
    except ValueError:
        raise GoTemplateFault(f"{text[:40]} is not a number; write it like 12 or 1.5", at) from None

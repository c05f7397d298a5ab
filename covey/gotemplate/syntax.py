"""The parts of a parsed template. `at` is the position of a part in the text, for errors."""

from __future__ import annotations

from typing import Any

from msgspec import Struct


class GoTemplateFault(Exception):
    """What is wrong with a template, and what to write instead. `at` is -1 until the position is known."""

    def __init__(self, message: str, at: int = -1) -> None:
        super().__init__(message)
        self.at = at


class UnknownField(GoTemplateFault):
    """A template names a field that its value cannot have."""


class Literal(Struct, frozen=True):
    """A text, a number, true, false or nil."""

    at: int
    value: Any


class Function(Struct, frozen=True):
    """A function by its name."""

    at: int
    name: str


class Variable(Struct, frozen=True):
    """A variable, such as `$item`. `$` is the value that the template began with, and `.` the current one."""

    at: int
    name: str


class FieldChain(Struct, frozen=True):
    """Fields of a value: `.Spec.Name` or `$item.ID`."""

    at: int
    of: Operand
    names: tuple[str, ...]


class Pipeline(Struct, frozen=True):
    """Commands that each get the value of the one before. `variables` get the last value."""

    at: int
    commands: tuple[tuple[Operand, ...], ...]
    variables: tuple[str, ...] = ()
    declares: bool = False


class Block(Struct, frozen=True):
    """`if`, `with` or `range`, up to its `end`."""

    kind: str
    value: Pipeline
    body: tuple[Part, ...]
    otherwise: tuple[Part, ...]


class LoopExit(Struct, frozen=True):
    """`break` or `continue`."""

    kind: str


Operand = Literal | Function | Variable | FieldChain | Pipeline
Part = str | Pipeline | Block | LoopExit

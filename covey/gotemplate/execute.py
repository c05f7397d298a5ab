"""Fills in a parsed template."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from covey import limits

from .functions import TemplateFunction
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
from .values import described, field, shown, true

_STEP = 100  # characters that are handled in the time of one part or item
_OPERAND = 10  # the same for each value of a command


class Execution:
    """One execution. `functions` has at least those that the template names.

    `work_max` limits its time and memory: the number of characters that it may handle.
    """

    def __init__(
        self, value: Any, functions: Mapping[str, TemplateFunction], work_max: int = limits.template_work_max
    ) -> None:
        self._functions = functions
        self._work_left = work_max
        self._values: dict[str, list[Any]] = {"$": [value]}  # of each name; the innermost is the last
        self._declared = list[str]()
        self._written = list[str]()

    def run(self, parts: Sequence[Part]) -> str:
        """Return the text that the parts become. Raises `GoTemplateFault`."""
        self._body(parts, self._values["$"][0])
        return "".join(self._written)

    def _spend(self, work: int, at: int = -1) -> None:
        self._work_left -= work
        if self._work_left < 0:
            raise GoTemplateFault(
                "the template is too expensive to evaluate; use fewer or smaller loops and strings", at
            )

    def _body(self, parts: Sequence[Part], dot: Any) -> str:
        """Write the parts. Returns `break` or `continue` if one of these ended it."""
        outer = len(self._declared)
        ended = ""
        for part in parts:
            self._spend(_STEP)
            match part:
                case str():
                    self._spend(len(part))
                    self._written.append(part)
                case Pipeline():
                    value = self._pipeline(part, dot)
                    if not part.variables:
                        self._written.append(shown(value))
                        self._spend(len(self._written[-1]), part.at)
                case Block():
                    ended = self._block(part, dot)
                case LoopExit(kind):
                    ended = kind
            if ended:
                break
        self._leave_scope(outer)
        return ended

    def _block(self, block: Block, dot: Any) -> str:
        outer = len(self._declared)
        if block.kind == "range":
            ended = self._range(block, dot)
        else:
            value = self._pipeline(block.value, dot)
            inner = value if block.kind == "with" and true(value) else dot
            ended = self._body(block.body if true(value) else block.otherwise, inner)
        self._leave_scope(outer)
        return ended

    def _range(self, block: Block, dot: Any) -> str:
        names = block.value.variables
        value = self._pipeline(block.value, dot, assign=False)
        self._spend(_STEP * _size(value) if not isinstance(value, str) else 0, block.value.at)
        items = list(_items(value, block.value.at))
        for key, item in items:
            outer = len(self._declared)
            self._assign(block.value, (key, item) if len(names) > 1 else (item,))
            ended = self._body(block.body, item)
            self._leave_scope(outer)
            if ended == "break":
                break
        return "" if items else self._body(block.otherwise, dot)

    def _assign(self, pipeline: Pipeline, values: Iterable[Any]) -> None:
        for name, value in zip(pipeline.variables, values, strict=False):
            if pipeline.declares:
                self._declared.append(name)
                self._values.setdefault(name, []).append(value)
            else:
                self._variable(name, pipeline.at)[-1] = value

    def _variable(self, name: str, at: int) -> list[Any]:
        if not (values := self._values.get(name)):
            raise GoTemplateFault(f"{name} is set only in a branch that did not run; set it before that", at)
        return values

    def _leave_scope(self, outer: int) -> None:
        while len(self._declared) > outer:
            self._values[self._declared.pop()].pop()

    def _pipeline(self, pipeline: Pipeline, dot: Any, *, assign: bool = True) -> Any:
        piped: tuple[Any, ...] = ()
        for command in pipeline.commands:
            piped = (self._command(command, dot, piped),)
        if assign:
            self._assign(pipeline, piped)
        return piped[0]

    def _command(self, command: Sequence[Operand], dot: Any, piped: tuple[Any, ...]) -> Any:
        first, *arguments = command
        if isinstance(first, Function):
            return self._call(first, arguments, dot, piped)
        value = self._operand(first, dot)
        if callable(value):
            return _called(
                value, "a method", first.at, (*(self._operand(each, dot) for each in arguments), *piped)
            )
        if arguments or piped:
            raise GoTemplateFault(
                "only functions take arguments; leave out what follows or precedes this", first.at
            )
        return value

    def _call(
        self, function: Function, arguments: Sequence[Operand], dot: Any, piped: tuple[Any, ...]
    ) -> Any:
        call = self._functions[function.name]
        if not call.least <= len(arguments) + len(piped) <= call.most:
            raise GoTemplateFault(
                f"{function.name} has the wrong number of arguments; write it like {call.example}",
                function.at,
            )
        values = list[Any]()
        for argument in arguments:
            values.append(self._operand(argument, dot))
            if function.name in ("and", "or") and true(values[-1]) == (function.name == "or"):
                return values[-1]  # the others may have no value
        values += piped
        work = _STEP + sum(map(_size, values))
        if function.name == "join" and len(values) == 2:
            work += _size(values[0]) * _size(values[1])
        self._spend(work, function.at)
        result = _called(call.run, function.name, function.at, values)
        if isinstance(result, str):  # `pad`, `printf` and `json` can make much of little
            self._spend(max(0, len(result) - work), function.at)
        return result

    def _operand(self, operand: Operand, dot: Any) -> Any:
        self._spend(_OPERAND, operand.at)
        match operand:
            case Literal(_, value):
                return value
            case Variable(at, name):
                return dot if name == "." else self._variable(name, at)[-1]
            case Pipeline():
                return self._pipeline(operand, dot)
            case Function(at):
                return self._call(operand, (), dot, ())
            case FieldChain(at, of, names):
                value = self._operand(of, dot)
                for name in names:
                    try:
                        value = field(value, name)
                    except GoTemplateFault as fault:
                        raise type(fault)(str(fault), at) from None
                return value


def _size(value: Any) -> int:
    """Return how many characters or items a value has, roughly."""
    if isinstance(value, str):
        return len(value)
    if isinstance(value, list | tuple | Mapping):
        items = value.values() if isinstance(value, Mapping) else value
        return len(value) + sum(len(item) for item in items if isinstance(item, str))
    return 1


def _called(run: Any, name: str, at: int, values: Sequence[Any]) -> Any:
    try:
        return run(*values)
    except GoTemplateFault as fault:
        raise type(fault)(str(fault), at) from None
    except TypeError:
        raise GoTemplateFault(f"{name} has arguments of the wrong type", at) from None
    except UnicodeError:
        raise GoTemplateFault(f"{name} takes text, but these bytes are not UTF-8", at) from None


def _items(value: Any, at: int) -> Iterable[tuple[Any, Any]]:
    """Return the keys and values that `range` goes over: maps in the order of their keys."""
    if isinstance(value, Mapping):
        return ((key, value[key]) for key in sorted(value))
    if isinstance(value, Sequence) and not isinstance(value, str | bytes):
        return enumerate(value)
    if not value and not isinstance(value, str | int | float):
        return ()
    raise GoTemplateFault(f"range takes a list or a map, but this is {described(value)}", at)

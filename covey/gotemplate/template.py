"""The public interface of templates.

The parser and the executor are imported lazily, because every command accepts them.
"""

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from covey.errors import InvalidArgument

from .syntax import GoTemplateFault, Part, UnknownField

if TYPE_CHECKING:
    from .functions import TemplateFunction

_SHOWN_CHARS_MAX = 120


class Template(Struct, frozen=True):
    """A parsed template, and the text that it was."""

    text: str
    parts: tuple[Part, ...]

    def execute(self, value: Any, functions: Mapping[str, "TemplateFunction"], work_max: int) -> str:
        """Fill in the template with functions of one's own. Raises `GoTemplateFault`, which may quote values."""
        from .execute import Execution

        return Execution(value, functions, work_max).run(self.parts)

    def render(self, value: Any, *, headers: bool = False) -> str:
        """Fill in the template. Raises `InvalidArgument` with the position and the remedy.

        With `headers`, `value` has the headers of a table, and functions such as `upper` leave them as they are.
        """
        from .execute import Execution
        from .functions import FUNCTIONS, HEADER_FUNCTIONS

        try:
            return Execution(value, HEADER_FUNCTIONS if headers else FUNCTIONS).run(self.parts)
        except GoTemplateFault as fault:
            raise _error(self.text, fault) from None

    def check_fields(self, example: Any) -> None:
        """Raise as `render` does for an unknown field. Other faults depend on the values, and are ignored."""
        from .execute import Execution
        from .functions import FUNCTIONS

        try:
            Execution(example, FUNCTIONS).run(self.parts)
        except GoTemplateFault as fault:
            if isinstance(fault, UnknownField):
                raise _error(self.text, fault) from None


def parse(text: str, *, backslashes: bool = False) -> Template:
    r"""Parse a template. Raises `InvalidArgument` with the position and the remedy.

    With `backslashes`, `\t` and `\n` outside of actions are a tab and a line end.
    """
    from .functions import FUNCTIONS

    try:
        return read(text, FUNCTIONS, backslashes=backslashes)
    except GoTemplateFault as fault:
        raise _error(text, fault) from None


def read(text: str, functions: Collection[str], *, backslashes: bool = False) -> Template:
    """Parse a template with functions of one's own. Raises `GoTemplateFault`."""
    from .parser import Parser
    from .tokens import tokens

    return Template(
        text, Parser(tokens(text, backslashes=backslashes), functions, backslashes=backslashes).parse()
    )


def _error(text: str, fault: GoTemplateFault) -> InvalidArgument:
    shown = text if len(text) <= _SHOWN_CHARS_MAX else text[:_SHOWN_CHARS_MAX] + "..."
    return InvalidArgument(f"template {shown!r}, character {fault.at + 1}: {fault}")

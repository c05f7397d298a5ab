"""Lists by a Go template, as with `docker ... ls --format`: one line per item, or a table.

`\\t` and `\\n` in the template are a tab and a line end. After the word `table`, the template also makes the headers, and
tabs separate the columns.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from msgspec import Struct

from covey import gotemplate
from covey.gotemplate import Fields
from covey.wording.text import cell_width, padded

_TABLE = "table"
_GAP_CHARS = 3
_COLUMN_CHARS_MIN = 10  # as in Docker


class ListTemplate(Struct, frozen=True):
    """What `--format` was given for a list."""

    template: gotemplate.Template
    has_headers: bool = False

    def render(self, items: Iterable[Any], headers: Mapping[str, Any]) -> str:
        """Return the lines, each with its end. `headers` has one for each field, and is for tables only."""
        if not self.has_headers:
            return "".join(f"{self.template.render(item)}\n" for item in items)
        first = self.template.render(Fields(headers), headers=True)
        return _aligned([first, *map(self.template.render, items)])


def list_template(text: str) -> ListTemplate:
    """Parse the template of a list. Raises `InvalidArgument`."""
    has_headers = text.startswith(_TABLE)
    template = text.removeprefix(_TABLE).strip(" ")
    return ListTemplate(gotemplate.parse(template, backslashes=True), has_headers)


def _aligned(items: Iterable[str]) -> str:
    """Align the columns. What follows the last tab of a line is no column, and can be long."""
    lines = [line.split("\t") for item in items for line in item.split("\n")]
    widths = dict[int, int]()
    for line in lines:
        for column, cell in enumerate(line[:-1]):
            widths[column] = max(widths.get(column, _COLUMN_CHARS_MIN), cell_width(cell) + _GAP_CHARS)
    return "".join(
        "".join(padded(cell, widths[column]) for column, cell in enumerate(line[:-1])) + line[-1] + "\n"
        for line in lines
    )

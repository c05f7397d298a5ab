"""What a page gets and returns. Pure."""

import re
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Generic, NamedTuple, TypeVar
from urllib.parse import quote, urlencode

from covey import limits
from covey.client.cluster import ClusterClient
from covey.client.views import ClusterStatus
from covey.errors import InvalidArgument

from ..read_model import StateTables
from .history_reader import HistoryReader
from .node_readings import NodeReadings
from .usage_recorder import UsageRecorder

Row = TypeVar("Row")


def url(*parts: object, **query: object) -> str:
    """Return the address of a page, relative to the dashboard's root. Empty values of the query are left out."""
    given = urlencode({name: value for name, value in query.items() if value not in ("", None)})
    return ("/".join(quote(str(part), safe="") for part in parts) or "./") + (f"?{given}" if given else "")


def stack_url(name: str, **query: object) -> str:
    """Return the address of a stack. Its name is the value of a label, which may be no part of a path, such as `..`."""
    return (
        url("stacks", name, **query)
        if re.fullmatch(r"\w[\w.-]*", name)
        else url("stacks", name=name, **query)
    )


@dataclass(frozen=True, slots=True)
class Visit:
    """One request for a page; templates have it as `visit`.

    `tables` change whenever a page waits. `client()` raises `Unavailable` while the cluster is lost. `path` are the parts
    of the page's address, `match` those that its route names, and `form` the fields of a POST.
    """

    tables: StateTables
    status: ClusterStatus
    client: Callable[[], ClusterClient]
    now_ns: int
    read_only: bool
    usage: UsageRecorder
    path: Sequence[str]
    match: Mapping[str, str]
    query: Mapping[str, str]
    form: Mapping[str, str]
    readings: NodeReadings = field(default_factory=NodeReadings, kw_only=True)
    history: HistoryReader[Any] = field(default_factory=HistoryReader[Any], kw_only=True)
    memory: dict[str, Any] = field(default_factory=dict[str, Any], kw_only=True)
    """What the page has put here when it was last made for this reader."""

    def here(self, **changes: object) -> str:
        """Return the address of this page, with other values in its query, and without the notice of an action."""
        return url(*self.path, **{**self.query, "done": "", **changes})

    def number(self, name: str, default: int) -> int:
        """Return a whole number of the form or the query. Raises `InvalidArgument`."""
        text = self.form.get(name) or self.query.get(name)
        if not text:
            return default
        if not (text.isascii() and text.isdigit() and len(text) < 10):
            raise InvalidArgument(f"{name}: {text!r} is not a whole number from 0 to 999999999")
        return int(text)

    def wants(self, *texts: str) -> bool:
        """Tell whether each word of the search field `q` is in one of these texts."""
        words = self.query.get("q", "").lower().split()
        return all(any(word in text.lower() for text in texts) for word in words)

    def ordered(self, rows: Sequence[Row], **columns: Callable[[Row], Any]) -> Sequence[Row]:
        """Sort by the column that `sort` in the query names, backwards after a `-`. Rows with None come last."""
        asked = self.query.get("sort", "")
        if not asked:
            return rows
        if (key := columns.get(asked.removeprefix("-"))) is None:
            raise InvalidArgument(
                f"sort: {asked!r} is not a column of this page; use one of {', '.join(columns)}"
            )
        keyed = [(key(row), row) for row in rows]
        known = sorted((e for e in keyed if e[0] is not None), key=lambda e: e[0], reverse=asked[0] == "-")
        return [*(row for _, row in known), *(row for value, row in keyed if value is None)]

    def paged(self, rows: Sequence[Row], size: int = limits.dashboard_page_rows) -> "Paged[Row]":
        """Return the rows that `page` in the query asks for; the last ones, if there are fewer by now."""
        pages = max(1, -(-len(rows) // size))
        number = min(max(self.number("page", 1), 1), pages)
        first = (number - 1) * size
        return Paged(rows[first : first + size], number, pages, first + 1, len(rows))


class Paged(NamedTuple, Generic[Row]):
    """A part of a long list, for the macro `pager`. `number` and `first` count from 1."""

    rows: Sequence[Row]
    number: int
    pages: int
    first: int
    total: int


class Html:
    """A page: the name of its template, and the values for it."""

    def __init__(self, template: str, /, **values: object) -> None:
        self.template = template
        self.values = values


class SeeOther(NamedTuple):
    """Sends the browser to an address that `url` has made."""

    to: str


PageHandler = Callable[[Visit], Html | SeeOther | Awaitable[Html | SeeOther]]


class PageRoute(NamedTuple):
    """A path such as `services/{name}`, and what answers it. A `CoveyError` becomes a page that shows it.

    An open page is made again after each change of the cluster, at most every `rest_s` seconds; with None, never.
    A POST, and a page that `acts` (it prepares one), is refused while the dashboard is read-only.
    """

    path: str
    handler: PageHandler
    method: str = "GET"
    rest_s: float | None = limits.dashboard_rest_s
    acts: bool = False


class StreamRoute(NamedTuple):
    """A WebSocket with events for a script. The handler yields their names and their data, which is sent as JSON.

    The last event is `end`, with the text of a `CoveyError` or an empty one.
    """

    path: str
    handler: Callable[[Visit], AsyncGenerator[tuple[str, object], None]]


class FileRoute(NamedTuple):
    """A path with a text to download. The handler returns the name of the file, and its parts."""

    path: str
    handler: Callable[[Visit], tuple[str, AsyncGenerator[str, None]]]

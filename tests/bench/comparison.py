"""The rows that compare Covey with peers. The figures decide whether a row is among those that Covey wins."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from tests.bench.figures import COVEY, DOCKER, NOMAD, Benchmark, Figure, median, table_row


@dataclass(frozen=True)
class Row:
    """Where the figures of one row are found. `row` and `other` are regular expressions; `words` may use row's groups."""

    file: str
    row: str
    words: str
    column: str = "{}"  # of a product, from its name
    ours: str = ""  # how Covey's column begins, in a table with another peer
    other: str = ""  # that peer's column
    more_is_better: bool = False
    is_headline: bool = False  # the README shows it


_AHEAD, _CLOSE, _BEHIND = "Covey is ahead", "Covey is level: the ranges overlap", "Covey is behind"
_ONE, _THREE, _MANAGERS = "test_one_node.py", "test_three_nodes.py", "test_managers.py"
_SINGLE, _ROUTES, _BY_DOCKER = "test_single_containers.py", "test_route_speed.py", "`docker` on {}"
_AGED, _RUN = "test_aged_node.py", "`docker run --rm IMAGE true`"
ROWS = (
    Row(_ONE, r"create (\d+) tasks", r"start \1 containers on one node", is_headline=True),
    Row(
        _THREE,
        "until all its tasks run on other nodes",
        "a worker loses power, until its tasks run elsewhere",
        is_headline=True,
    ),
    Row(_MANAGERS, "the leader loses power, until a change is accepted", r"\g<0>", is_headline=True),
    Row(_ONE, "memory, 1 task", "memory of a manager node with 1 task", is_headline=True),
    Row(_ONE, r"memory, (\d+) tasks", r"memory of a manager node with \1 tasks", is_headline=True),
    Row(
        _THREE,
        "memory, default settings",
        "memory of a default worker with 1 task, sharing programs with two nodes",
    ),
    Row(_THREE, "idle, default settings", "CPU time at rest, a default worker with 1 task"),
    Row(_ONE, "idle, 1 task", "CPU time at rest, one node with 1 task", "{}: CPU time", is_headline=True),
    Row(_MANAGERS, "CPU time of an idle manager node.*", "CPU time at rest, one of three managers"),
    Row(
        _MANAGERS, "services created per second, one client", r"\g<0>", more_is_better=True, is_headline=True
    ),
    Row(
        _AGED,
        _RUN,
        r"CPU time of \g<0>, beside 50 exited containers and 4,000 connections",
        "{}, small",
        is_headline=True,
    ),
    Row(_AGED, _RUN, r"CPU time of \g<0>, beside 500 exited containers and 40,000 connections", "{}, large"),
    Row(_AGED, "Traefik's poll", r"CPU time of \g<0> of 300 services", "{}, large"),
    Row(_SINGLE, _RUN, r"\g<0> on an empty node"),
    Row(_SINGLE, "`docker stop`", r"\g<0>"),
    Row(_SINGLE, "`docker start`", r"\g<0>"),
    Row(_SINGLE, "`docker compose up --detach`", "`docker compose up` of five services"),
    Row("test_forming.py", "`init`", r"\g<0>"),
    Row("test_forming.py", "`join` of a worker", r"\g<0>"),
    Row(_ONE, "`exec` of `cat`, with the data", "`docker exec` with 100 MB of input", _BY_DOCKER),
    Row(_ONE, "`cp` into the container", "`docker cp` of 100 MB into a container", _BY_DOCKER),
    Row(
        "test_image_speed.py",
        "`docker save` archive: time",
        "an image of 200 MB, until it runs on three nodes",
        ours="`covey image load`",
        other="A registry.*",
    ),
    Row(_ROUTES, "HTTP/1.1", "CPU time of an HTTPS request to a route", ours=COVEY, other="Traefik.*"),
    Row(
        _ROUTES,
        "with a full handshake by X25519",
        "CPU time of a TLS handshake by X25519, as browsers make it",
        ours=COVEY,
        other="Traefik.*",
    ),
    Row(
        _ROUTES,
        "with a full handshake by P-384",
        "CPU time of a TLS handshake by P-384",
        ours=COVEY,
        other="Traefik.*",
    ),
)


@dataclass(frozen=True)
class Compared:
    """The figures of one row. `peers` has at least one, by `DOCKER`, `NOMAD`, or "" for another."""

    words: str
    ours: Figure
    peers: dict[str, Figure]
    more_is_better: bool

    def side(self) -> str:
        """Covey is ahead if it beats every peer, and behind if one beats it."""
        if all(self._beats(self.ours, each) for each in self.peers.values()):
            return _AHEAD
        return _BEHIND if any(self._beats(each, self.ours) for each in self.peers.values()) else _CLOSE

    def _beats(self, one: Figure, other: Figure) -> bool:
        """Where the ranges overlap, the next run may have the medians the other way round."""
        low, high = (other, one) if self.more_is_better else (one, other)
        return max(low.values) < min(high.values)


def compare(row: Row, benchmarks: Iterable[Benchmark]) -> Compared | None:
    """Return the figures of a row, or None unless Covey and a peer were measured."""
    figures = [
        figure
        for each in benchmarks
        for figure in each.figures
        if each.file == row.file and re.fullmatch(row.row, figure.row)
    ]

    def find(column: str) -> Figure | None:
        return next((each for each in figures if re.fullmatch(column, each.column)), None)

    ours = find(f"{re.escape(row.ours)}.*" if row.ours else re.escape(row.column.format(COVEY)))
    columns = {name: re.escape(row.column.format(name)) for name in (DOCKER, NOMAD)} | {"": row.other}
    peers = {name: figure for name, column in columns.items() if (figure := find(column))}
    if ours is None or not peers:
        return None
    return Compared(re.sub(row.row, row.words, ours.row, count=1), ours, peers, row.more_is_better)


def tables(benchmarks: Sequence[Benchmark]) -> list[str]:
    """Return a table for each side that has rows."""
    found = [each for row in ROWS if (each := compare(row, benchmarks))]
    sides = {side: [each for each in found if each.side() == side] for side in (_AHEAD, _CLOSE, _BEHIND)}
    return [_table(title, rows) for title, rows in sides.items() if rows]


def headlines(benchmarks: Sequence[Benchmark]) -> str:
    """Return the README's table, with the rows in which Covey is ahead first."""
    found = [each for row in ROWS if row.is_headline and (each := compare(row, benchmarks))]
    lines = [table_row("", COVEY, DOCKER, NOMAD, "Covey is"), "|---" * 5 + "|"]
    lines += [
        table_row(each.words, median(each.ours), _cell(each, DOCKER), _cell(each, NOMAD), word)
        for side, word in ((_AHEAD, "ahead"), (_CLOSE, "level"), (_BEHIND, "behind"))
        for each in found
        if each.side() == side
    ]
    return "\n".join(lines)


def _table(title: str, rows: Sequence[Compared]) -> str:
    peers = [DOCKER, NOMAD] + [""] * any("" in each.peers for each in rows)
    lines = [table_row(title, COVEY, *(peer or "Another peer" for peer in peers))]
    lines.append("|---" * (2 + len(peers)) + "|")
    lines += [
        table_row(each.words, median(each.ours), *(_cell(each, peer) for peer in peers)) for each in rows
    ]
    return "\n".join(lines)


def _cell(compared: Compared, peer: str) -> str:
    figure = compared.peers.get(peer)
    if figure is None:
        return ""
    return median(figure) if peer else f"{figure.column}: {median(figure)}"

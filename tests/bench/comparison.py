"""The rows that compare Covey with peers. The figures decide whether a row is among those that Covey wins."""

import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from tests.bench.figures import COVEY, DOCKER, NOMAD, Benchmark, Figure, median, table_row


@dataclass(frozen=True)
class Row:
    """Where the figures of one row are found. `row` is a regular expression, whose groups `words` may use."""

    file: str
    row: str
    words: str
    column: str = "{}"  # of a product, from its name
    is_headline: bool = False  # the README shows it


_AHEAD, _CLOSE, _BEHIND = "Covey is ahead", "Covey is level: the ranges overlap", "Covey is behind"
_ONE, _THREE, _MANAGERS = "test_one_node.py", "test_three_nodes.py", "test_managers.py"
_SINGLE, _ROUTES, _BY_DOCKER = "test_single_containers.py", "test_route_speed.py", "`docker` on {}"
_AGED, _RUN = "test_aged_node.py", "`docker run --rm IMAGE true`"
# The tables with another peer than Docker Swarm or Nomad: patterns for Covey's column, and for the peer's.
_OTHER_PEERS = {
    _ROUTES: (f"{COVEY}.*", "Traefik.*"),
    "test_image_speed.py": ("`covey image load`", "A registry.*"),
    "test_backup_speed.py": (COVEY, ".*`restic`.*"),
}
# Docker's reads of an aged node have too many rows. Each size has one for the reads of one object, and one for lists.
_READS = {
    "Docker's reads of one object": re.compile(r"`docker (inspect|logs|image inspect|service ps) .*`"),
    "Docker's lists": re.compile(r"`docker (ps.*|info|images|\w+ ls|system df)`"),
}
_MORE_IS_BETTER = re.compile("per second|that succeed")  # all other rows with a peer are costs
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
    Row(_MANAGERS, "services created per second, one client", r"\g<0>", is_headline=True),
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
    Row("test_build_speed.py", "CPU time", "CPU time to build and deploy a changed line"),
    Row(
        "test_short_outages.py",
        "6 s, without delay",
        "network outages of 6 s after which a task was replaced",
    ),
    Row("test_forming.py", "`init`", r"\g<0>"),
    Row("test_forming.py", "`join` of a worker", r"\g<0>"),
    Row(_ONE, "`exec` of `cat`, with the data", "`docker exec` with 100 MB of input", _BY_DOCKER),
    Row(_ONE, "`cp` into the container", "`docker cp` of 100 MB into a container", _BY_DOCKER),
    Row(
        "test_image_speed.py",
        "`docker save` archive: time",
        "an image of 200 MB, until it runs on three nodes",
    ),
    Row(_ROUTES, "HTTP/1.1", "CPU time of an HTTPS request to a route"),
    Row(
        _ROUTES,
        "with a full handshake by X25519",
        "CPU time of a TLS handshake by X25519, as browsers make it",
    ),
    Row(
        _ROUTES,
        "with a full handshake by P-384",
        "CPU time of a TLS handshake by P-384",
    ),
)


@dataclass(frozen=True)
class Compared:
    """The figures of one row. `peers` has at least one, by `DOCKER`, `NOMAD`, or "" for another."""

    file: str
    words: str
    ours: Figure
    peers: dict[str, Figure]

    def side(self) -> str:
        """Covey is ahead if it beats every peer, and behind if one beats it."""
        if all(self._beats(self.ours, each) for each in self.peers.values()):
            return _AHEAD
        return _BEHIND if any(self._beats(each, self.ours) for each in self.peers.values()) else _CLOSE

    def _beats(self, one: Figure, other: Figure) -> bool:
        """Where the ranges overlap, the next run may have the medians the other way round."""
        low, high = (other, one) if _MORE_IS_BETTER.search(one.row) else (one, other)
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

    our_column, other = _OTHER_PEERS.get(row.file, (re.escape(row.column.format(COVEY)), ""))
    ours = find(our_column)
    columns = {name: re.escape(row.column.format(name)) for name in (DOCKER, NOMAD)} | {"": other}
    peers = {name: figure for name, column in columns.items() if (figure := find(column))}
    if ours is None or not peers:
        return None
    return Compared(row.file, re.sub(row.row, row.words, ours.row, count=1), ours, peers)


def tables(benchmarks: Sequence[Benchmark], names: Mapping[str, str]) -> list[str]:
    """Return a table for each side that has rows. `names` has the name of each file's benchmark."""
    found = [each for row in ROWS if (each := compare(row, benchmarks))]
    sides = {side: [each for each in found if each.side() == side] for side in (_AHEAD, _CLOSE, _BEHIND)}
    return [_table(title, rows, names) for title, rows in sides.items() if rows]


def remaining_behind(benchmarks: Sequence[Benchmark], names: Mapping[str, str]) -> str:
    """Return a table of all figures that a peer beats and `ROWS` lacks, or "": choosing rows must hide no loss."""
    chosen = [each.ours for row in ROWS if (each := compare(row, benchmarks))]
    found = [
        compared
        for each in sorted(benchmarks, key=lambda each: list(names).index(each.file))
        for figure in each.figures
        if (compared := compare(_row_of(each.file, figure), [each]))
        and compared.ours is figure
        and figure not in chosen
        and compared.side() == _BEHIND
    ]
    return _table("", _with_worst_reads(found), names) if found else ""


def _with_worst_reads(rows: Sequence[Compared]) -> list[Compared]:
    """Put in the place of each group of `_READS` the row in which Covey is furthest behind."""

    def factor(row: Compared) -> float:
        return statistics.median(row.ours.values) / statistics.median(row.peers[DOCKER].values)

    groups = dict[tuple[str, object], list[Compared]]()
    for place, row in enumerate(rows):
        kinds = (
            kind for kind, reads in _READS.items() if row.file == _AGED and reads.fullmatch(row.ours.row)
        )
        kind = next(kinds, "")
        groups.setdefault((kind, row.ours.column if kind else place), []).append(row)
    found = list[Compared]()
    for (kind, _), group in groups.items():
        row = max(group, key=factor) if kind else group[0]
        words = f"{kind}, the worst of {len(group)}: {row.words}"
        found.append(replace(row, words=words) if len(group) > 1 else row)
    return found


def _row_of(file: str, figure: Figure) -> Row:
    """The words are those of the figure's table, with what its column says besides the product."""
    column = "{}" if file in _OTHER_PEERS else figure.column.replace(COVEY, "{}")
    detail = re.sub(r"( on )?\{\}[:, ]*", "", column)
    return Row(file, re.escape(figure.row), rf"\g<0> ({detail})" if detail else r"\g<0>", column)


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


def _table(title: str, rows: Sequence[Compared], names: Mapping[str, str]) -> str:
    peers = [peer for peer in (DOCKER, NOMAD, "") if any(peer in each.peers for each in rows)]
    lines = [table_row(title, COVEY, *(peer or "Another peer" for peer in peers), "Benchmark")]
    lines.append("|---" * (3 + len(peers)) + "|")
    lines += [
        table_row(each.words, median(each.ours), *(_cell(each, peer) for peer in peers), names[each.file])
        for each in rows
    ]
    return "\n".join(lines)


def _cell(compared: Compared, peer: str) -> str:
    figure = compared.peers.get(peer)
    if figure is None:
        return ""
    return median(figure) if peer else f"{figure.column}: {median(figure)}"

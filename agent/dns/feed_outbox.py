"""The state of the agent's connection to the DNS server: what to send, what was sent, and what was confirmed."""

from collections.abc import Iterable

from covey.errors import PeerFault
from covey.model.networks.changes import table_delta
from covey.model.networks.tables import NetworkTable

from .dns_audit import PublishedState
from .feed import (
    Body,
    ChangeTable,
    DropNetworkTable,
    DropResolver,
    FeedReply,
    FeedRequest,
    QueryDropped,
    QueryServing,
    Resolver,
    Retain,
    Serving,
    SetResolver,
    SetTable,
)

DNS_REQUESTS_IN_FLIGHT_MAX = 64

_RETAIN = ("retain", "")
_ASK = ("ask", "")
_TALLY = ("tally", "")


class FeedOutbox:
    """The published state, and which parts of it the server has confirmed.

    The queue has keys, not messages: what changes twice before it is sent is sent once. If a table was sent on this
    connection before, only a delta is sent. `Retain` is sent only after `reset`, when the agent has published
    everything.
    """

    def __init__(self) -> None:
        self.tables: dict[str, NetworkTable] = {}
        self.resolvers: dict[str, Resolver] = {}
        self._complete = False
        self._connected = False
        self._waiting: dict[tuple[str, str], None] = {}
        self._in_flight: dict[int, Body] = {}
        self._sent: dict[str, NetworkTable] = {}
        self._tables_in_flight: dict[int, NetworkTable] = {}
        self._resolver_results: dict[str, str] = {}
        self._table_results: dict[str, str] = {}
        self._seq = 0
        self._recompute = False
        self._published = PublishedState({}, frozenset())
        self.serving: tuple[PublishedState, Serving] | None = None
        self.dropped: dict[str, dict[str, int]] | None = None

    def request_serving(self, *, anew: bool) -> None:
        """Ask what the server serves. Once it has replied, `serving` has that, and what had been published by then.

        With `anew`, everything is sent again before.
        """
        if anew:
            self._sent.clear()
            self._want_everything()
        self._recompute, self.serving = anew, None
        self._waiting.pop(_ASK, None)
        self._want(_ASK)

    def request_dropped(self) -> None:
        """Ask which queries were dropped. Once the server has replied, `dropped` has them."""
        self.dropped = None
        self._want(_TALLY)

    def reset(self, tables: Iterable[NetworkTable], resolvers: Iterable[Resolver]) -> None:
        """Replace the published state."""
        self.tables = {table.network_id: table for table in tables}
        self.resolvers = {resolver.task_id: resolver for resolver in resolvers}
        self._resolver_results.clear()
        self._table_results.clear()
        self._complete = True
        self._want_everything()

    def set_table(self, table: NetworkTable) -> None:
        """Publish this table. Its result is open again."""
        self.tables[table.network_id] = table
        self._table_results.pop(table.network_id, None)
        self._want(("table", table.network_id))

    def drop_table(self, network_id: str) -> None:
        """Remove the table of this network."""
        self.tables.pop(network_id, None)
        self._table_results.pop(network_id, None)
        self._want(("table", network_id))

    def set_resolver(self, resolver: Resolver) -> None:
        """Publish this resolver. Its result is open again."""
        self.resolvers[resolver.task_id] = resolver
        self._resolver_results.pop(resolver.task_id, None)
        self._want(("resolver", resolver.task_id))

    def drop_resolver(self, task_id: str) -> None:
        """Remove the resolver of this task."""
        self.resolvers.pop(task_id, None)
        self._resolver_results.pop(task_id, None)
        self._want(("resolver", task_id))

    def connected(self) -> None:
        """There is a new connection. The server may have nothing, or old data: send everything."""
        self._connected = True
        self._seq = 0
        self._in_flight.clear()
        self._tables_in_flight.clear()
        self._sent.clear()
        self._table_results.clear()  # a restarted server may answer from its old files
        self._want_everything()

    def disconnected(self) -> None:
        """The connection is gone. Requests that were not answered are lost."""
        self._connected = False
        self._in_flight.clear()

    def next_request(self) -> FeedRequest | None:
        """The next message to send; None if there is none, or too many wait for their reply."""
        if not self._connected or len(self._in_flight) >= DNS_REQUESTS_IN_FLIGHT_MAX:
            return None
        key = next(iter(self._waiting), None)
        if key is None:
            return None
        del self._waiting[key]
        self._seq += 1
        request = FeedRequest(self._seq, self._body(key))
        self._in_flight[request.seq] = request.body
        if isinstance(request.body, SetTable | ChangeTable):
            self._tables_in_flight[request.seq] = self._sent[key[1]] = self.tables[key[1]]
        return request

    def handle_reply(self, reply: FeedReply) -> Body:
        """Take the server's reply. Returns the request that it answers, so that the caller can log an error."""
        body = self._in_flight.pop(reply.seq, None)
        if body is None:
            raise PeerFault(f"the DNS server answered request {reply.seq}, which was never sent")
        if isinstance(body, SetResolver) and self.resolvers.get(body.resolver.task_id) is body.resolver:
            self._resolver_results[body.resolver.task_id] = reply.error
        if isinstance(body, QueryServing) and reply.serving is not None:
            self.serving = self._published, reply.serving
        if isinstance(body, QueryDropped):
            self.dropped = reply.dropped or {}
        if isinstance(body, SetTable | ChangeTable):
            self._answered_table(body, self._tables_in_flight.pop(reply.seq), reply.error)
        return body

    @property
    def is_settled(self) -> bool:
        """Whether everything was sent and answered."""
        return not self._waiting and not self._in_flight

    def resolver_result(self, task_id: str) -> str | None:
        """The result for a task's newest resolver: None if there is none yet, empty for success, else the error."""
        return self._resolver_results.get(task_id)

    def table_result(self, network_id: str) -> str | None:
        """The result for a network's newest table: None if there is none yet, empty for success, else the error."""
        return self._table_results.get(network_id) if network_id in self.tables else ""

    def _answered_table(self, body: SetTable | ChangeTable, table: NetworkTable, error: str) -> None:
        network_id = table.network_id
        if error:
            # It is not known what the server has now: send the complete table next time.
            self._sent.pop(network_id, None)
        newest = self.tables.get(network_id)
        if error and isinstance(body, ChangeTable) and newest is not None:
            self._want(("table", network_id))
        elif newest is table:
            self._table_results[network_id] = error

    def _want(self, key: tuple[str, str]) -> None:
        self._waiting[key] = None

    def _want_everything(self) -> None:
        # Tables go first, so that no resolver opens before its names are known; Retain goes last.
        self._waiting.pop(_RETAIN, None)
        for network_id in self.tables:
            self._want(("table", network_id))
        for task_id in self.resolvers:
            self._want(("resolver", task_id))
        if self._complete:
            self._want(_RETAIN)

    def _body(self, key: tuple[str, str]) -> Body:
        match key:
            case ("table", network_id):
                return self._table_body(network_id)
            case ("resolver", task_id):
                resolver = self.resolvers.get(task_id)
                return DropResolver(task_id) if resolver is None else SetResolver(resolver)
            case ("ask", _):
                waiting = {id for kind, id in self._waiting if kind == "resolver"}
                self._published = PublishedState(dict(self._sent), frozenset(self.resolvers.keys() - waiting))
                return QueryServing(self._recompute)
            case ("tally", _):
                return QueryDropped()
            case _:
                return Retain(tuple(self.tables), tuple(self.resolvers))

    def _table_body(self, network_id: str) -> Body:
        table, sent = self.tables.get(network_id), self._sent.get(network_id)
        if table is None:
            self._sent.pop(network_id, None)
            return DropNetworkTable(network_id)
        return SetTable(table) if sent is None else ChangeTable(table_delta(sent, table))

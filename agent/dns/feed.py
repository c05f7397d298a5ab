"""The messages between the agent and the DNS server: length-prefixed msgpack frames on a unix socket.

Every request has a sequence number and is answered by one `FeedReply`. Requests say what the new state is, so it does
no harm to send one twice. A new connection sends everything again and ends with `Retain`, which drops what the agent
does not have any more. There is one exception, to save work: `ChangeTable` is a delta to a table that was sent on the
same connection, and names its version.
"""

from collections.abc import Iterator
from typing import Generic, TypeVar

import msgspec

from covey.errors import PeerFault
from covey.model.networks.tables import NetworkTable, NetworkTableDelta

DNS_FRAME_BYTES_MAX = 64 * 1024 * 1024

LENGTH_BYTES = 4


class FeedMessage(msgspec.Struct, frozen=True, gc=False, forbid_unknown_fields=True):
    """The base of all messages."""


class Upstream(FeedMessage, frozen=True):
    """A DNS server for names that are not ours.

    With `from_node`, queries are sent from the node's network namespace: the node's own servers may listen on its
    loopback. Otherwise they are sent from the container's namespace: servers that a user named may be containers on an
    overlay.
    """

    address: str
    port: int = 53
    from_node: bool = True


class OwnNames(FeedMessage, frozen=True):
    """Names that give a container its own `addresses` instead of its service's virtual ones, so that it can bind them.

    Until its endpoint is active, all names of its service do that, also without `names`.
    """

    service_id: str
    names: tuple[str, ...]
    addresses: tuple[str, ...]


class ResolverNetwork(FeedMessage, frozen=True, omit_defaults=True):
    """A network of the container. With a `name`, `web.NAME` can be looked up as well as `web`."""

    network_id: str
    name: str = ""
    own: OwnNames | None = None


class Resolver(FeedMessage, frozen=True):
    """The DNS settings of one container. Names of its `stack` answer first, then the first network that has a name.

    `netns` is the path of the container's network namespace. `search`, `ndots` and `options` are those of its
    resolv.conf. The server uses only `ndots`: if a user set it, single-label names that no network has are not
    forwarded.
    """

    task_id: str
    netns: str
    networks: tuple[ResolverNetwork, ...] = ()
    upstreams: tuple[Upstream, ...] = ()
    search: tuple[str, ...] = ()
    ndots: int | None = None
    options: tuple[str, ...] = ()
    stack: str | msgspec.UnsetType = msgspec.UNSET  # not sent then, so an older server can read the rest


class SetTable(FeedMessage, frozen=True, tag="table"):
    """The complete table of one network."""

    table: NetworkTable


class ChangeTable(FeedMessage, frozen=True, tag="change"):
    """A delta to the table of one network. The server must have the version to which it applies."""

    change: NetworkTableDelta


class DropNetworkTable(FeedMessage, frozen=True, tag="drop-table"):
    """The node has no task on this network any more."""

    network_id: str


class SetResolver(FeedMessage, frozen=True, tag="resolver"):
    """Serve this container. The reply comes once its sockets are open."""

    resolver: Resolver


class DropResolver(FeedMessage, frozen=True, tag="drop-resolver"):
    """This container is gone."""

    task_id: str


class Retain(FeedMessage, frozen=True, tag="retain"):
    """Drop every table and resolver except these."""

    network_ids: tuple[str, ...] = ()
    task_ids: tuple[str, ...] = ()


class QueryServing(FeedMessage, frozen=True, tag="ask"):
    """Ask what the server serves. With `anew`, it first computes all names again, and redirects every port 53 again."""

    anew: bool = False


class QueryDropped(FeedMessage, frozen=True, tag="tally"):
    """Ask which queries were dropped."""


Body = (
    SetTable
    | ChangeTable
    | DropNetworkTable
    | SetResolver
    | DropResolver
    | Retain
    | QueryServing
    | QueryDropped
)


class FeedRequest(FeedMessage, frozen=True):
    """One request of the agent. On each connection they are numbered from 1."""

    seq: int
    body: Body


class Serving(FeedMessage, frozen=True):
    """What is served: a digest of each network's names (`dns_audit.zone_digest`), and the containers.

    `unled` has the containers whose port 53 is not redirected to the server, with the reason.
    """

    zones: dict[str, str] = {}
    task_ids: tuple[str, ...] = ()
    unled: dict[str, str] = {}


class FeedReply(FeedMessage, frozen=True):
    """The server's reply to request `seq`. An empty `error` means success.

    `serving` answers `QueryServing`. `dropped` answers `QueryDropped`: the number of dropped queries by container and
    reason, since the container's resolver was opened.
    """

    seq: int
    error: str = ""
    serving: Serving | None = None
    dropped: dict[str, dict[str, int]] | None = None


FeedFrame = TypeVar("FeedFrame", FeedRequest, FeedReply)


def encode_frame(message: FeedRequest | FeedReply) -> bytes:
    """Encode `message` with its length. Raises ValueError if it is too long."""
    body = msgspec.msgpack.encode(message)
    if len(body) > DNS_FRAME_BYTES_MAX:
        raise ValueError(f"a message has {len(body)} bytes; at most {DNS_FRAME_BYTES_MAX} are allowed")
    return len(body).to_bytes(LENGTH_BYTES, "big") + body


class FrameDecoder(Generic[FeedFrame]):
    """Splits a byte stream into messages of one type."""

    def __init__(self, kind: type[FeedFrame]) -> None:
        self._decoder: msgspec.msgpack.Decoder[FeedFrame] = msgspec.msgpack.Decoder(kind)
        self._buffer = bytearray()

    def feed(self, data: bytes) -> Iterator[FeedFrame]:
        """Take the next bytes, and yield the messages that are complete now. Raises PeerFault for invalid data."""
        self._buffer += data
        while len(self._buffer) >= LENGTH_BYTES:
            length = int.from_bytes(self._buffer[:LENGTH_BYTES], "big")
            if length > DNS_FRAME_BYTES_MAX:
                raise PeerFault(
                    f"received a message of {length} bytes on the DNS feed; at most {DNS_FRAME_BYTES_MAX} "
                    "are allowed: agent and DNS server must have the same version, restart coveyd"
                )
            end = LENGTH_BYTES + length
            if len(self._buffer) < end:
                return
            body = bytes(self._buffer[LENGTH_BYTES:end])
            del self._buffer[:end]
            try:
                yield self._decoder.decode(body)
            except (msgspec.DecodeError, UnicodeDecodeError) as error:
                raise PeerFault(
                    f"received an invalid message on the DNS feed ({error}): agent and DNS server must have the same "
                    "version, restart coveyd"
                ) from error

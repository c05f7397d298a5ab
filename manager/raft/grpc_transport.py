"""The transport between members over gRPC: streams that are opened again when they break, and snapshots."""

# shell: dials the other members and carries their messages over gRPC streams

import asyncio
import logging
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Collection, Iterable, Sequence
from contextlib import aclosing
from random import Random, SystemRandom
from typing import Any

import msgspec

from covey import errors, limits
from covey.identity import NodeIdentity
from covey.io import call_errors
from covey.io.waiting import Broadcast, aligned_s, cancel_and_wait
from covey.statemachine.backoff import Backoff
from covey.v1.raft_pb2 import Hello, RaftFrame, SnapshotPiece
from covey.wire import services
from covey.wire.channel import Channel, connect_control

from . import messages
from .entry import Member
from .handshake import FORMAT, PeerDirectory, PeerHello
from .interfaces import Inbox, SavedSnapshot
from .messages import AnyMessage
from .peer_stream import PeerStream

RAFT_HELLO_TIMEOUT_MS = 10_000  # a host that does not answer at all fails earlier, when connecting
RAFT_LINGER_MS = 200  # for the last messages to be sent when a member stops
RAFT_RECONNECT_MS_MIN = 100
RAFT_RECONNECT_MS_MAX = 2_000
RAFT_KEEPALIVE_MS = 1_000  # how often members send something if there is nothing to say
RAFT_SILENCE_TIMEOUT_MS = (
    3_500  # without a message for this long, the connection is made anew; more if it is slow
)

_UINT32_MAX = 2**32 - 1
_log = logging.getLogger(__name__)
_mark = msgspec.msgpack.Encoder()


class _Peer:
    """Another member, the streams to it, and the task that opens them."""

    def __init__(self, member: Member, unconnected_since: float) -> None:
        self.member = member
        self.streams: list[PeerStream] = []
        self.unconnected_since = unconnected_since
        self.own_address = ""  # the address that the peer itself gives, if it differs
        self.last_error = ""  # why it could not be reached, as last logged
        self.disconnected = Broadcast()
        self.dialing: asyncio.Task[None] | None = None

    @property
    def address(self) -> str:
        """Where to dial it."""
        return self.own_address or self.member.address


class GrpcTransport:
    """A `Transport`. `RaftServer` passes it the streams that others open."""

    def __init__(
        self, cluster_id: str, identity: Callable[[], NodeIdentity], rng: Random | None = None
    ) -> None:
        self._cluster_id = cluster_id
        self._identity = identity
        self._rng = rng or SystemRandom()
        self.incarnation = self._rng.getrandbits(62) + 1
        self._peers: dict[int, _Peer] = {}
        self.directory: PeerDirectory | None = None
        self._inbox: Inbox | None = None
        self._keepalives: asyncio.Task[None] | None = None
        self._loop = asyncio.get_running_loop()

    # --- as a `Transport` ---

    def start(self, own: Member, inbox: Inbox) -> None:
        """Start to deliver."""
        self.directory = PeerDirectory(self._cluster_id, own, {})
        self._inbox = inbox
        self._keepalives = asyncio.create_task(self._keep_alive(), name="covey-raft-watch")

    def set_peers(self, members: Sequence[Member], removed: Collection[int] = ()) -> None:
        """Set who the others are, and their addresses."""
        assert self.directory is not None, "started"
        others = {member.id: member for member in members}
        self.directory = PeerDirectory(self._cluster_id, self.directory.own, others, frozenset(removed))
        for gone in self._peers.keys() - others.keys():
            self._disconnect(self._peers.pop(gone))
        for id, member in others.items():
            peer = self._peers.get(id)
            if peer is None:
                peer = self._peers[id] = _Peer(member, self._loop.time())
                peer.dialing = asyncio.create_task(self._dial(peer), name=f"covey-raft-dial-{id}")
            elif member.address != peer.member.address:
                peer.own_address = ""
            peer.member = member

    def found_at(self, node_id: str, address: str) -> None:
        """Dial a node's member at an address where that node has answered, unless it is connected."""
        for peer in self._peers.values():
            if peer.member.node_id == node_id and not peer.streams:
                peer.own_address = address if address != peer.member.address else ""

    def send(self, messages: Sequence[AnyMessage]) -> None:
        """Send on the newest stream to each peer; drop messages for peers without one."""
        by_peer: dict[int, list[AnyMessage]] = {}
        for message in messages:
            by_peer.setdefault(message.to, []).append(message)
        for id, own in by_peer.items():
            peer = self._peers.get(id)
            if peer is not None and peer.streams:
                peer.streams[-1].send(own)

    async def send_snapshot(self, to: int, term: int, snapshot: SavedSnapshot) -> None:
        """Stream a snapshot on a connection of its own, so that nothing else waits behind it."""
        peer, known = self._peers.get(to), self.directory
        if peer is None or known is None:
            raise errors.Unavailable(f"member {to} is not, or is no longer, a member")
        head = SnapshotPiece(
            cluster_id=self._cluster_id,
            sender=known.own.id,
            receiver=to,
            term=term,
            mark=_mark.encode(snapshot.mark),
            format=FORMAT,
        )
        try:
            async with (
                connect_control(peer.address, self._identity()) as channel,
                asyncio.timeout(limits.raft_snapshot_timeout_s) as stall,
            ):
                await channel.send(services.RaftService.send_snapshot, _pieces(head, snapshot.chunks, stall))
        except TimeoutError as error:
            raise errors.Unavailable(
                f"{peer.address} accepted no snapshot data for {limits.raft_snapshot_timeout_s:g} s"
            ) from error

    async def close(self) -> None:
        """Close all streams, after a short wait for what is to be sent."""
        streams = [stream for peer in self._peers.values() for stream in peer.streams]
        streams += [stream.entries for stream in streams if stream.entries is not None]
        for stream in streams:
            stream.wakeup.set()
        for _ in range(20):
            if not any(stream.has_pending and not stream.closed for stream in streams):
                break
            await asyncio.sleep(RAFT_LINGER_MS / 20_000)
        tasks = [peer.dialing for peer in self._peers.values()] + [self._keepalives]
        for peer in self._peers.values():
            self._disconnect(peer)
        self._peers.clear()
        self._inbox = None
        if self._keepalives is not None:
            self._keepalives.cancel()
        if running := [task for task in tasks if task is not None and not task.done()]:
            await asyncio.wait(running)

    def silent_s(self, id: int) -> float | None:
        """How long ago something was last received from a peer; None if there is no stream to it."""
        peer = self._peers.get(id)
        if peer is None or not peer.streams:
            return None
        return self._loop.time() - max(stream.last_received_s for stream in peer.streams)

    # --- streams, whoever opened them ---

    @property
    def inbox(self) -> Inbox:
        """Where to deliver; raises `Unavailable` if this member is stopping."""
        if self._inbox is None:
            raise errors.Unavailable("this manager is stopping")
        return self._inbox

    def _hello(self, stream: PeerStream) -> Hello:
        """Introduce this member."""
        assert self.directory is not None, "started"
        own = self.directory.own
        return Hello(
            cluster_id=self._cluster_id,
            sender=own.id,
            receiver=stream.peer,
            address=own.address,
            format=FORMAT,
            life=self.incarnation,
            stream_id=stream.id,
            for_entries=stream.main is not None,
        )

    def accept(self, hello: Hello, node_id: str) -> PeerStream:
        """Accept a stream that another member opened; raises the reason if it is refused."""
        if self.directory is None:
            raise errors.Unavailable("this manager is starting")
        introduction = PeerHello(hello.cluster_id, hello.sender, hello.receiver, node_id, hello.format)
        self.directory.check(introduction)
        peer = self._peers[hello.sender]
        if hello.for_entries:
            for stream in peer.streams:
                if stream.id == hello.stream_id and stream.entries and stream.entries.reader is None:
                    return stream.entries
            raise errors.Unavailable("the stream that these entries belong to has ended")
        recently = self._loop.time() - RAFT_KEEPALIVE_MS * 1.5 / 1000
        if any(
            stream.incarnation != hello.life and stream.last_received_s > recently for stream in peer.streams
        ):
            raise errors.FailedPrecondition(
                f"another manager is connected as member {hello.sender}: two run with the same state, one of "
                "them on a copy; stop one, delete its STATE/manager, and let it join again"
            )
        return self._add_stream(peer, PeerStream(hello.sender, hello.life, self._loop.time()), hello)

    def _add_stream(self, peer: _Peer, stream: PeerStream, hello: Hello) -> PeerStream:
        if not hello.stream_id:
            raise errors.FailedPrecondition(
                f"the manager at {hello.address} runs Covey 0.4.0 or older, which is no longer supported; upgrade it"
            )
        stream.incarnation = hello.life
        stream.split(hello.stream_id)
        if hello.address != peer.address:
            _log.info("member %s is at %s now, no longer at %s", stream.peer, hello.address, peer.address)
            peer.own_address = hello.address if hello.address != peer.member.address else ""
        peer.streams.append(stream)
        peer.last_error = ""
        _log.info("connected to member %s at %s", stream.peer, peer.address)
        return stream

    def stream_ended(self, stream: PeerStream) -> None:
        """Forget a stream that has ended."""
        stream.close()
        peer = self._peers.get(stream.peer)
        if peer is None or stream not in peer.streams:
            return
        peer.streams.remove(stream)
        if not peer.streams:
            peer.unconnected_since = self._loop.time()
            peer.disconnected.notify()
            _log.info("lost the connection to member %s", stream.peer)
            if self._inbox is not None:
                self._inbox.connection_lost(stream.peer)

    async def frames(self, stream: PeerStream) -> AsyncGenerator[RaftFrame, None]:
        """Give the frames to send on a stream: a hello first."""
        if stream.closed:  # it no longer knows whether it was for entries
            return
        yield RaftFrame(hello=self._hello(stream))
        while not stream.closed:
            stream.wakeup.clear()
            now = self._loop.time()
            data = stream.take(now)
            if data is None:
                await stream.wakeup.wait()
            elif (times := stream.take_times(now)) is not None:
                times.write_ms = min(self.inbox.pace.write_ms, _UINT32_MAX)
                yield RaftFrame(messages=data, times=times)
            else:
                yield RaftFrame(messages=data)

    async def read(self, stream: PeerStream, frames: AsyncIterator[RaftFrame]) -> None:
        """Deliver what is received on a stream, until it ends."""
        async for frame in frames:
            now = (stream.main or stream).last_received_s = self._loop.time()
            if frame.HasField("times") and (round_trip_ms := stream.note_times(frame.times, now)):
                self.inbox.pace.measured(stream.peer, round_trip_ms, frame.times.write_ms)
            if not frame.messages:
                continue
            try:
                arrived = messages.decode(frame.messages)
            except (msgspec.MsgspecError, UnicodeDecodeError) as error:
                raise errors.PeerFault(
                    f"member {stream.peer} sent messages that cannot be read: {error}"
                ) from error
            for message in arrived:
                if message.sender != stream.peer:
                    raise errors.PeerFault(f"member {stream.peer} sent a message of member {message.sender}")
                self.inbox.receive(message)

    def _disconnect(self, peer: _Peer) -> None:
        if peer.dialing is not None:
            peer.dialing.cancel()
        for stream in peer.streams:
            stream.close()

    # --- streams we open ---

    async def _dial(self, peer: _Peer) -> None:
        """Keep a stream open to a peer, for as long as it is a member."""
        backoff_ms = Backoff(RAFT_RECONNECT_MS_MIN, RAFT_RECONNECT_MS_MAX)
        while True:
            if self._is_ours_to_dial(peer):
                began = self._loop.time()
                stream = PeerStream(peer.member.id, 0, began)
                stream.id = self._rng.getrandbits(62) + 1
                await self._use_stream(peer, stream, peer.address)
                if self._loop.time() - began > RAFT_SILENCE_TIMEOUT_MS / 1000:
                    backoff_ms.reset()
            if peer.streams:  # the peer has opened one
                await peer.disconnected.wait()
            await asyncio.sleep(self._rng.uniform(RAFT_RECONNECT_MS_MIN, backoff_ms.take()) / 1000)

    def _is_ours_to_dial(self, peer: _Peer) -> bool:
        """The smaller id dials. After a while without a stream the other one dials, too.

        For the one with the smaller id may not know the address, or that this member was removed.
        """
        if peer.streams:
            return False
        assert self.directory is not None, "started"
        missed_s = self._loop.time() - peer.unconnected_since
        return self.directory.own.id < peer.member.id or missed_s > RAFT_SILENCE_TIMEOUT_MS / 1000

    async def _use_stream(self, peer: _Peer, stream: PeerStream, address: str) -> None:
        """Open a stream on a new connection, use it until it breaks, and log why."""
        try:
            async with connect_control(address, self._identity()) as channel:
                await self._exchange(channel, peer, stream)
        except (errors.CoveyError, OSError) as error:
            self._log_failure(peer, error)
        except Exception as error:  # noqa: BLE001 -- whatever it is, it is tried again
            call_errors.report(f"the connection to member {peer.member.id}", error)
        finally:
            self.stream_ended(stream)

    async def _exchange(self, channel: Channel, peer: _Peer, stream: PeerStream) -> None:
        async with aclosing(channel.exchange(services.RaftService.replicate, self.frames(stream))) as replies:
            try:
                async with asyncio.timeout(RAFT_HELLO_TIMEOUT_MS / 1000):
                    first = await anext(replies, RaftFrame())
            except TimeoutError as error:
                raise errors.Unavailable(f"{channel.address} does not answer") from error
            if first.hello.removed:
                own = self._hello(stream)
                self.inbox.removed(
                    f"this manager (member {own.sender}) was removed from the cluster's managers, says {peer.address}"
                )
                return
            if first.hello.sender != stream.peer:
                raise errors.PeerFault(f"{peer.address} is member {first.hello.sender}, not {stream.peer}")
            if stream.closed:
                return
            if stream.main is None:
                self._add_stream(peer, stream, first.hello)
            stream.reader = asyncio.create_task(self.read(stream, replies), name="covey-raft-read")
            tasks = [stream.reader]
            if stream.entries is not None:
                entries = self._use_stream(peer, stream.entries, channel.address)
                tasks.append(asyncio.create_task(entries, name="covey-raft-entries"))
            try:
                await asyncio.wait([stream.reader])
            finally:
                stream.close()
                await cancel_and_wait(*tasks)  # the reader has `replies`, which cannot be closed before
            if not stream.reader.cancelled() and (failure := stream.reader.exception()) is not None:
                raise failure

    def _log_failure(self, peer: _Peer, error: Exception) -> None:
        if str(error) != peer.last_error:
            peer.last_error = str(error)
            _log.warning("cannot connect to member %s at %s: %s", peer.member.id, peer.address, error)

    async def _keep_alive(self) -> None:
        """Send keepalives, and close streams on which nothing is received."""
        while True:
            await asyncio.sleep(self._until_next_check_s())
            now = self._loop.time()
            for peer in self._peers.values():
                for stream in peer.streams:
                    if now >= self._deadline_s(stream):
                        _log.warning("member %s does not respond; connecting again", stream.peer)
                        stream.close()
                    elif now - stream.last_sent_s > RAFT_KEEPALIVE_MS * 0.7 / 1000:
                        stream.send_keepalive()

    def _until_next_check_s(self) -> float:
        """Twice in each period of keepalives, and as soon as a stream has been silent for too long."""
        streams = (stream for peer in self._peers.values() for stream in peer.streams if not stream.closed)
        now = self._loop.time()
        return min([aligned_s(RAFT_KEEPALIVE_MS / 2000), *(self._deadline_s(each) - now for each in streams)])

    def _deadline_s(self, stream: PeerStream) -> float:
        """When a silent stream is closed: well after the longest election timeout, as entries in flight are lost."""
        extra_ticks = self.inbox.pace.silence_ticks(stream.peer) - limits.raft_election_ticks
        return (
            stream.last_received_s + (RAFT_SILENCE_TIMEOUT_MS + 2 * extra_ticks * limits.raft_tick_ms) / 1000
        )


async def _pieces(
    head: SnapshotPiece, chunks: Iterable[bytes], stall: asyncio.Timeout
) -> AsyncIterator[SnapshotPiece]:
    """Give the messages of a snapshot; its chunks are read in another thread. Each one postpones `stall`."""
    yield head
    reading: Any = iter(chunks)
    while (chunk := await asyncio.to_thread(next, reading, None)) is not None:
        stall.reschedule(asyncio.get_running_loop().time() + limits.raft_snapshot_timeout_s)
        yield SnapshotPiece(data=chunk)
    yield SnapshotPiece(last=True)

"""Raft: the managers replicate one log, so that the loss of any one host does no harm.

    raft = Raft(stored, rng)                      # the core: a state machine without clock, loop or network
    raft.tick() / step(message) / propose(datas) / read(key) / change(membership) / transfer(to)
    while raft.has_ready():
        ready = raft.ready()                      # do what it says, in the order of its docstring
        raft.advance()

docs/explanation/architecture.md#how-managers-agree says what Raft guarantees. `tests/scenarios/raft_*.txt` show its
messages.

The core. It decides everything, and each idea has a file:

* `core`: `Raft`, what a member can be asked, and the `Ready` that results. `validation`: messages it refuses.
* `roles`: follower, candidate, leader, and how a member changes between them.
* `election`: pre-vote, vote, and when neither is granted.
* `replication`: what a leader sends, and what it may commit. `progress`: what it knows of each member. `follower`:
  how a follower handles that.
* `membership`: members are changed one at a time. `transfer`: leadership transfer.
* `pace`: the timeouts, which follow round trips and disk writes.
* `reads`: linearizable reads without a log entry.
* `member_state` is what a member knows in every role, `log` the entries, `outbox` the messages to send. `entry`,
  `messages` and `ready` are the data types. The simulation checks invariants after every step.

Messages are not made one by one as something happens. They are made when they are taken, so that whatever came
meanwhile shares one message per member. And no work is done per entry that can be done per batch.

Messages that may be sent before a write (`Ready.messages`) rely on nothing that the write stores. Those that do
(`Ready.replies`: votes, acknowledgements, requests for votes) are sent after it. A leader sends entries that it has
not written yet, but counts itself only for those that it has.

A running member is a `Replica` (`replica`). Events go to the core at once, also while the disk is busy, and one loop
(`loop/`) carries out one `Ready` after the other. So everything proposed during a write shares the next one,
heartbeats do not wait for the disk, and a leader's entries are on their way to the others while it writes them
itself. `interfaces` says what a member needs of disk and network; `io/` is the disk.

Members talk over two gRPC streams per pair, between manager certificates (`grpc_transport`, `raft_server`):

* The member with the smaller id dials. The other one dials too if no connection came for a while: its address may
  have changed, or it may have been removed without knowing it.
* Each side introduces itself first (`handshake`). A member of another cluster, another format, a member id that does
  not belong to the certificate, or that a copy of the same state uses, is refused with the reason.
* Nothing waits for a stream: what does not fit is dropped (`send_queue`), and the core sends it again. Entries
  have the second stream, on a connection of its own, and so has each snapshot: no heartbeat waits behind them.
* When a stream breaks, the other member may be dead, so an election starts at once; pre-vote protects a leader that
  is alive. A silent stream, as after a cable was cut, is closed after `RAFT_SILENCE_TIMEOUT_MS` and opened again.

`loop/` explains what happens when a disk is full or fails.
"""

"""The agent's session with a manager: one long-lived gRPC stream, opened again whenever it breaks.

The protocol is in `proto/covey/v1/dispatcher.proto`. The agent registers: it sends its description and the newest version
of the cluster that it has seen. The manager then sends assignments and network tables, first complete and then as deltas.
The agent sends heartbeats, numbered reports of task statuses, which tables are in force, and its volumes.

* `manager_session.py`: the session as a state machine. Start reading here.
* `manager_selector.py`: which manager to connect to next. Only the leader serves agents; the others name it.
* `check_ins.py`: keeps the node alive while its session is silent, and finds a manager that relays it.
* `status_outbox.py`: task statuses that the managers have not acknowledged yet.
* `clock_offset.py`: whether this host's clock is off, by the times in heartbeats.
* `tables.py`: applies a delta to a network table.
* `applied_tables.py`: which tables are in force, and whether the leader must hear that at once.
* `membership_sync.py`: tells coveyd the node's role and the managers' addresses.
* `messages.py`: the messages as structs, field for field as in the proto.
* `description.py`: what a node tells about itself; `description_changes.py` keeps that current.
* `volume_reporter.py`: lists the node's volumes whenever they may have changed; `volume_outbox.py` says which
  listings are sent.
* `manager_streams.py`: the gRPC streams. It translates messages and decides nothing.

Rules:

* A delta names the version that it applies to. If the agent does not have that version, a message was lost: the session
  ends, and the next one starts with complete data.
* A manager that is behind the version which the agent has seen is refused.
* While no manager answers, containers and networks stay as they are.
* A status is kept, and sent again in the next session, until a manager has acknowledged that it is committed.
"""

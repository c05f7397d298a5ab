"""How managers talk to agents: which nodes are up, what each must run, and what each network looks like.

Each agent keeps one stream open to the leader (`proto/covey/v1/dispatcher.proto`). The agent sends heartbeats, task
statuses, its volumes and the versions of the network tables it has applied. The leader sends assignments and network
tables: whole ones first, then numbered deltas. A message costs the leader far more than its contents, so all that waits
for an agent is sent as one, and in a large cluster what is not urgent waits for the answer to a heartbeat.

* `dispatcher`: runs the state machine below: queues its events, sends its messages and commits its writes.
* `dispatcher_server`: the gRPC side.
* `send_queue`: what a stream has yet to send, and how that becomes one message.
* `sessions`: the state machine. Commits and agents' messages go in; messages and writes come out.
* `agent_session`: what one agent was sent, and what it has applied.
* `liveness`: a state machine that finds nodes whose heartbeats have stopped.
* `ready_nodes`: the nodes that are ready, and the families of their addresses.
* `mass_silence`: which of those keep their tasks, because most nodes have stopped at once.
* `lost_log`: refuses agents that have seen entries which the log has lost.
* `clones`: refuses a second host with the identity of a node.
* `clock_offsets`: notices from heartbeats that the leader's own clock is wrong.
* `assignments`: what a node needs to run its tasks, and the delta between two such sets.
* `network_table`: the rows of a network's table.
* `versioned_table`: a table that follows the store row by row, and what an agent lacks of it.
* `table_delivery`: when each agent is sent that.
* `cluster_changes`: the changes of the cluster that concern all sessions.
* `kept_volumes`: which volumes no prune on a node may remove.
* `dirty_set`: which nodes and rows a commit affects.
* `withdrawals`: when a task that leaves gets no new connections any more.
* `node_writes`: how node and task statuses, and the volumes of nodes, are committed.
* `applied_versions`: which nodes have applied which version of a table, for people who ask.
* `encoding`: tables as messages, each row encoded once for all nodes.

Only the leader has a dispatcher. Other managers answer agents with `Redirect`, and so does one that loses the lead.
They relay the session of an agent that asks for it (`manager/api/forwarding/relay.py`), which makes no difference here.
The leader answers every heartbeat (`Alive`). It also tells agents their node's role and the addresses of the managers
(`Membership`), which they pass on to their coveyd.

Four rules hold:

* An agent that has seen a version which this log lacks gets no session. So an outdated manager never stops newer tasks.
* A status is acknowledged only once it is committed.
* A node has one session: a new one ends the one before it, unless another host still uses that.
* Everything sent to agents carries a version (epoch, index), and each delta names the version it applies to.

What an agent sends is checked and cut to size first: a bug here ends the process, and the next leader would get the
same message. `tests/unit/dispatcher/test_faulty_agents.py` gives every field extreme values.
"""

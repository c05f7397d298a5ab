"""The role manager: makes the members of the Raft group match the roles that people give to nodes.

`Node.spec.role` is the desired role, `Node.role` the actual one. The leader brings them together, one step at a time:

    to manager:  Node.role = MANAGER -> its coveyd gets a manager's certificate and starts the process
                 -> the process asks to join (`join_server`) and becomes a learner -> caught up, it becomes a voter
    to worker:   the member is removed -> Node.role = WORKER -> coveyd stops the process and deletes its log
                 (a leader first transfers leadership, and the next leader removes it)

* `planner`: pure. From the store, the membership and what the leader knows of its peers to the next steps, as data.
* `role_manager`: runs the planner on the leader, and carries out its steps.
* `quorum`: pure. Who is reachable, and whose removal leaves a reachable majority.
* `admission`: pure. Who may join the group, and by which single steps. `join_server` is the RPC.
* `raft_group`: what is needed of the Raft replica.

Rules: the last voter is never removed. A voter is removed only if a majority of the rest answers. The membership is
changed by one member at a time, and not again before that is committed.
"""

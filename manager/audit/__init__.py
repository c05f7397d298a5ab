"""Audits of the cluster: every node checks itself, and the leader checks what the managers keep.

* `cluster_audit_server` asks the agents over their sessions with the leader, and passes their answers on. It waits
  a bounded time, and names the nodes that did not answer.
* `store_audit` compares the store with its own rules (`manager.leader.invariants`), and the allocator's cache and the
  network tables with the store. It also compares the tables that nodes have applied with those they were sent, and the
  tasks that nodes say they have with those they were given.

The leader also audits what the managers keep at intervals. `covey cluster status` shows the result.

The cluster changes while it is audited. So the managers compare everything twice, before the nodes are asked and after,
and report only what is wrong both times. They repair nothing: everything else is repaired from the store.
"""

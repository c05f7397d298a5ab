"""Audits of this node: compares what the node should have with what it has.

Each part reads back its own state and reports differences:

* `Networks.audit` runs the planner that also builds the networks. Each operation that it would need is a finding.
* `Names.audit` asks the DNS server what it serves.
* `Proxy.audit` plans the changes of HAProxy in the same way as networks are planned.
* `Runtime.audit` looks for garbage: what containers that are gone left on this host.
* `findings.py` compares the tasks that the agent knows (`known_tasks.py`) with the containers on the host, and builds the
  report. Images that no task uses are counted; they are no problem.

A node changes all the time. So no part is read while it is being changed, and a finding counts only if a second look a
moment later confirms it.

A repair asks each part to restore what should be: the networks are reconciled, the DNS server gets all its data again,
garbage is removed. Nothing that belongs to a task which has not ended is touched. Then the node is audited once more.

`auditor.py` runs audits: when a manager asks, when root on this host asks (`agent/local_server.py`), and periodically.
`audit_answerer.py` takes those requests, and each time puts the number of findings into the node's description.
"""

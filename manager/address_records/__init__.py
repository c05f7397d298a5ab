"""Keeps the A and AAAA records of some names pointed at the nodes that serve routes.

* `planner` gives each address of a node a state, from the nodes' health. The states are stored in the cluster.
* `rounds` compares the records of one name with the stored states, and chooses the calls that correct them.
* `dns_calls` makes those calls. `record_loop` runs all this on the leader, and `record_server` answers people.

Invariants:

* Only stored addresses are added or removed, and only after a majority has confirmed that this manager leads.
* An address is removed only while the provider lists a healthy one, and a name server gives it.
* An address that no node has any more stays stored until the name servers have lacked it for longer than a call lasts.

Covey is not the name server itself: that needs a public port 53, and a node that is cut off would answer wrongly.
Floating addresses work within one provider, and need a token that can change servers. A round asks the name servers,
not the provider, because they show what clients get. Only RFC 2136 has conditional changes. Elsewhere, a late removal
by a former leader can leave a name empty until the next round, at most 30 s later.
"""

"""The log behind the store: an ordered, durable list of entries, and snapshots of the state they lead to.

`log` has the interface; `tests/unit/store/test_log_contract.py` tests all implementations against it:

* `replicated_log`: replicated by the managers with Raft (`manager/raft`), also if there is only one manager.
* `etcd`: in an etcd cluster.

The store and its log exchange only bytes, indexes, and who leads.
"""

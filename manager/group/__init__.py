"""Makes and keeps the group of managers.

* `bootstrap`: how a manager starts: in a new cluster, with the log it has, or by joining others.
* `log_backend`: opens the log that the managers share, kept by `manager.raft` or by an etcd cluster.
* `roles`: makes the members of the Raft group match the roles of nodes.
* `leadership`: starts and stops what only the leader does.

These packages know the store and Raft, and nothing of services or tasks.
"""

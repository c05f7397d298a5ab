"""The parts of the log in etcd that wait for the network.

* `etcd_client`: requests to one of etcd's members at a time, and watches.
* `leader_elector`: holds this manager's lease, and leads if nobody else does.
* `term_writer`: writes entries while this manager leads.
* `log_reader`: reads entries. `etcd_snapshots`: snapshots.
* `log_guard`: notices a log that was deleted or restored.
* `shared_access`, `position_file`: what a change of endpoints needs.
* `etcd_log`: the `Log` made of these parts.
"""

import covey.wire  # noqa: F401  before grpc is imported by anything: it sets what TLS versions grpc takes

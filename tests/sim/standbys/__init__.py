"""The profile "standbys": clients write, the leader keeps standbys, and an operator switches to them amid faults.

* `world`: the phases of a run, the hosts' disks and the writes.
* `leader`: runs the product's chores on virtual time, as `manager/standbys/standby_loop.py` does.
* `commands`: what the operator does.
* `rows`: the invariants.
* `coroutines`: runs coroutines on virtual time.
"""

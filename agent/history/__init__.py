"""The usage history: what this node and its services have used, for `covey stats --since` and the dashboard (ADR 76).

* `recorder`: takes a sample every 15 s, notes restarts, kills and requests, and answers calls.
* `readings`: reads the kernel's counters, and turns them into what was used since the last sample.
* `minute`: adds samples up to the sums and peaks of a minute.
* `history_file`: the SQLite file, its coarser steps, and its bound.

Rules:

* The kernel's files and the disk are touched only in one thread of this package, never on the agent's loop.
* No fault of the file, the disk or the clock stops the agent. It costs history.
* Rates come from the monotonic clock. The wall clock only says to which minute a sample belongs.
"""

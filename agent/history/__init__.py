"""The usage history: what this node and its services have used, for `covey stats --since` and the dashboard.

* `recorder`: takes a sample every 15 s, notes restarts, kills and requests, and answers calls.
* `readings`: reads the kernel's counters, and turns them into what was used since the last sample.
* `minute`: adds samples up to the sums and peaks of a minute.
* `history_file`: the SQLite file, its coarser steps, and its bound.

Rules:

* The kernel's files and the disk are touched only in one thread of this package, never on the agent's loop.
* No fault of the file, the disk or the clock stops the agent. It costs history.
* Rates come from the monotonic clock. The wall clock only says to which minute a sample belongs.

In the managers' log, every minute would be a replicated write, and a time series database would be another process to
install and secure. Figures are kept by the name of the service, because thousands of short jobs would each need a
series. Steps have sums and peaks, not means, so that clients can combine them; the peak of several nodes is only a
lower bound.
"""

"""What nodes tell of themselves when people look for a fault. The problems of a cluster are in `covey.problems`.

* `audit`: what differs from the desired state.
* `host_files`: what a host says for a report, without its secrets.
"""

"""`covey node`: the nodes of the cluster.

`group` has most commands. `add` installs a new host through ssh, and `recover` restores the data of a lost one.
"""

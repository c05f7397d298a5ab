"""`covey node`: the nodes of the cluster.

`group` has the commands. Two of them wait for their effect: `change_roles` promotes and demotes, and `wait_for_drain`
follows the tasks that leave a node, and `drained_standbys` its standbys. `members` warns of drains that may take a
quorum. `add` installs a new host through ssh, and `recover` restores the data of a lost one.
"""

"""Completes command lines in bash, zsh and fish.

The scripts for the shells are click's. At each Tab they run `covey` with `_COVEY_COMPLETE` set, and `shells` answers.
`values` tells from the help's word for a value (SERVICE, NODE, FILE) what to offer, so a new command needs no code for
completion. `cluster_names` asks the cluster.
"""

COMPLETION_VARIABLE = "_COVEY_COMPLETE"

"""Completes command lines in bash, zsh and fish.

The scripts for the shells are click's. At each Tab they run `covey` with `_COVEY_COMPLETE` set, and `shells` answers.
`values` tells from the help's word for a value (SERVICE, NODE, FILE) what to offer, so a new command needs no code for
completion. `cluster_names` asks the cluster.

Volumes, images and the service names in Compose files are not completed. In zsh and fish, a file is completed after a
space, but not after `=`. Tab gives up on a cluster after 2 seconds, or 5 over ssh. To avoid a login for each Tab, answers
and failures through ssh are kept for 15 seconds in `~/.cache/covey/completion`.
"""

COMPLETION_VARIABLE = "_COVEY_COMPLETE"

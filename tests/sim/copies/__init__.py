"""The profile "copies": standbys, backups, the trash and full disks together, and an operator who follows Covey's advice.

* `world`: the phases of a run, on the hosts and the leader of the profile "standbys".
* `events`: what happens to the hosts, and what the operator does unasked.
* `advice`: how the operator follows what Covey advises after a loss.
* `commands`: what the commands of `covey` do. `restores` runs the leader's own code for those that restore.
* `storage`: the disks and the destination.
* `writes`, `texts`: the invariants.
"""

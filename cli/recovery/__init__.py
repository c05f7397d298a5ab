"""Brings back lost data for `covey node recover`, `service recover` and `cluster recover`, by the plan of the leader.

* `steps` asks for the switches of a plan, and makes the restores that the leader leaves to the command.
* `step_order` says which of these may run side by side. Pure.
* `switches` watches and cancels the switches that the leader carries out.
* `replacement` has the phases that replace a lost only server, and `new_server` what they do on the host as root.
* `global_steps` plans the restores of global services for it.
* `outcome` words how that has ended. Pure.
* `pause` asks whether the old server is gone, and resumes the cluster.
"""

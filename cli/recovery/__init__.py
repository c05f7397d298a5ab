"""Brings back lost data for `covey node recover` and `covey service recover`, by the plan of the leader.

* `steps` asks for the switches of a plan, and makes the restores that the leader leaves to the command.
* `switches` watches and cancels the switches that the leader carries out.
"""

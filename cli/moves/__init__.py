"""Moves volumes between nodes, for `covey volume move` and for drains.

* `plan` has the managers plan, and makes the checks that need the nodes' answers.
* `transfer` carries out one move, and says how it has ended.
"""

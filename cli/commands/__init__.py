"""The commands: a folder for each group, whose `group.py` has the group itself. A group of one module has no folder.

Each command declares its options, calls the API and prints something. What several groups use lies in `cli`.
What needs no API is in `covey.parse`, `cli.spec`, `cli.show` and `covey.wording`, which are tested without
a cluster.
"""

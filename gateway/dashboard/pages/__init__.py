"""The pages of the dashboard. Each is a function that takes a `Visit`, and names a template and its values.

`routes` lists them with their paths, and `states` decides what counts as wrong. Most pages only read the tables of the
change feed, and are pure. Those that ask a manager are coroutines. None of them knows that it is live: the server
calls it again when the cluster has changed.
"""

"""What Covey tells people about a cluster, in the same words for the `covey` command and the dashboard.

States of tasks and nodes, explanations, plans, the differences between revisions, time lines, runs of jobs, events,
usage and volumes. Each module turns what `covey.client` returns into sentences, or into rows that a caller lays out.

All of it is pure: the current time is an argument. What only a terminal needs, such as progress, templates and JSON, is
in `cli.show`. `text` is imported by `covey --help`, so it imports nothing that takes long.
"""

"""The commands, one module per group, and `membership` for those at the top level.

Each command declares its options, calls the API and prints something. What needs no API is in `covey.parse`,
`covey.cli.spec`, `covey.cli.show` and `covey.wording`, which are tested without a cluster.
"""

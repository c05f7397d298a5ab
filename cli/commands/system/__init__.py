"""`covey system`: checks the cluster for problems, frees disks, and sets up hosts.

`group` has the audit. `disk` has `df` and `prune`, `report` writes an archive for a report of a problem,
`install_host` sets up a host, and `dial_stdio` is the far end of `covey -H ssh://`.
"""

"""`covey system`: checks the cluster for problems, frees disks, and sets up hosts.

`group` has the audit. `disk` has `df` and `prune`, `report` writes the archive that `report_contents` gathers,
`install_host` sets up a host, and `dial_stdio` is the far end of `covey -H ssh://`.
"""

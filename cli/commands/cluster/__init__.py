"""`covey cluster`: the state and the settings of the cluster as a whole.

`group` has the status and the settings. Each other module is one command or a pair of them, imported when it runs:
backup, restore, recover and resume, the root certificate, client certificates, rebalancing, the test of notifications,
the endpoints of etcd, and the upgrade and patching of hosts.
"""

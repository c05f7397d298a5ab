"""What `covey node add`, `cluster upgrade` and `cluster patch` do on hosts, through the system's `ssh`.

* `package_file` reads a Debian package of Covey, without dpkg.
* `package_supply` finds the package for each host, and `host_build` has a host build one.
* `remote_host` looks at a host, checks that a package fits it, and installs one.
* `installation` has a host that is to become a node run Covey.
* `volume_disk` puts the volumes of a new host on Btrfs.
* `node_logins` finds out which node each login leads to.
* `node_return` waits until a node is ready, and unlocks it.
* `upgrade_steps` upgrades the hosts, one after another or together.
* `upgrade_order` decides which host is next, and whether a manager may restart. Pure.
* `upgrade_changes` lists what an upgrade changes in a cluster. Pure.
* `upgrade_networks` is its last step, the switch to encrypted networks.
* `manager_backup` keeps the backup from before an upgrade on the managers.
* `options` has the flags that the commands share.
* `patch_steps` patches one host after another, with the modules below.
* `system_updates` lists and installs a host's updates, and tells it to reboot.
* `reboot_rules` says what stands against a reboot, and what serves. Pure.
* `standby_moves` moves services to their standbys before a reboot, and back.
* `moved_services` says which services are still on their standbys' nodes, and what moves them back. Pure.
* `node_reboot` drains a node, reboots it, and brings it back; `any_manager` answers meanwhile.

Rules: scripts for hosts are constants, and all that varies is an argument. Tokens and keys are never arguments: they
go to coveyd as calls through the tunnel of `-H ssh://`. All checks come before the first installation.
"""

"""What `covey node add` and `covey cluster upgrade` do on hosts, through the system's `ssh`.

* `package_file` reads a Debian package of Covey, without dpkg.
* `remote_host` looks at a host, checks that a package fits it, and installs one.
* `volume_disk` puts the volumes of a new host on Btrfs.
* `node_return` waits until a node is ready, and unlocks it.
* `upgrade_order` decides which host is next, and whether a manager may restart. Pure.
* `options` has the flags of both commands.

Rules: scripts for hosts are constants, and all that varies is an argument. Tokens and keys are never arguments: they
go to coveyd as calls through the tunnel of `-H ssh://`. All checks come before the first installation.
"""

# What the package's scripts share. build.sh copies it into each, because they also run while the package's files are not there.
unit=coveyd.service
own_unit=/etc/systemd/system/$unit

has_systemd() { [ -d /run/systemd/system ]; }

# `covey system install` wrote a unit for a clone or for pipx. It hides the package's, and its coveyd is not ours to touch.
runs_another_covey() { [ -f "$own_unit" ] && ! grep -q '^ExecStart=.*/usr/bin/coveyd' "$own_unit"; }

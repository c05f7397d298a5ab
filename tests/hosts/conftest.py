"""Fixtures for tests on Debian 13 hosts with systemd.

They need root, a cgroup2 mount, and a checkout on a file system that overlayfs can write to. The tests of a file share
their hosts, and run in order. For a new file, start from `test_reboot.py`. To use the hosts by hand:

    hosts=tests/hosts/hosts.sh
    package=$(tests/hosts/package.sh)      # of your working tree; or name a commit
    $hosts up 1 2                          # h1 at 192.0.2.1, h2 at 192.0.2.2
    $hosts outside covey node add --package "$package" --init root@192.0.2.1
    $hosts on 1 covey service create --name web --publish 8080:80 registry.test/demo/web:1
    $hosts on 1 systemctl reboot
    $hosts cut 2                           # a power cut; `up 2` boots it again
    $hosts down

The hosts' network has no way out. `outside` runs a command at 192.0.2.100, where a name server and the registry
`registry.test` run too. `app.test`, `shop.test` and `blog.test` resolve to the first three hosts, and `blog.one.test`
to the first. The name server caches `other.test` and `acme.test` from port 5300, where a test may run PowerDNS. apt
offers only what `tests/hosts/system.sh` lists; `debs.sh` downloads more for one test.

The script's first lines list its other commands and variables. `make clean` removes all hosts, also after a killed run.

* `COVEY_HOSTS_CACHE` is the folder for built systems and packages, by default `build/hosts/cache`. Checkouts can share
  one. If only code has changed, `package.sh` patches the cached package; delete the cache for a complete build.
* `COVEY_HOSTS_COMMIT` tests the package of a commit instead of the working tree.
* `COVEY_HOSTS_REBOOTS` is the number of reboots without a drain in `test_readme.py`.

What these hosts cannot show:

* They have no kernel of their own, and get no cgroup controllers, AppArmor or block devices. `make vm` tests those.
* Tasks with `--userns private` do not start: read-only mounts hide parts of the hosts' `/proc`, so Linux lets no user
  namespace mount another.
* A power cut loses no cached writes.
* They are no sandbox: their root is this machine's, with fewer capabilities and read-only kernel settings.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.hosts import systemd_hosts
from tests.support.hosts.systemd_hosts import Hosts, new_hosts


@pytest.fixture(scope="session")
def package() -> Path:
    """The package of this checkout, or of the commit COVEY_HOSTS_COMMIT."""
    return systemd_hosts.prepare()


@pytest.fixture(scope="module")
def hosts() -> Iterator[Hosts]:
    """A set of hosts that the tests of a file share. None is booted yet."""
    with new_hosts() as made:
        yield made


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> None:
    """Fetch the logs before `tests.support.clusters.crashes` reads them."""
    if call.when == "call" or call.excinfo:
        for each in systemd_hosts.running:
            each.save_logs()

"""Three hosts with HTTPS and no other option, from a finished package. The CA is pebble.

`tests/hosts/test_first_server.py` runs the README's own commands, which take minutes longer.
"""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.commands.pages import ROOT
from tests.support.hosts.served_tasks import CURL, https, until_all_serve
from tests.support.hosts.systemd_hosts import OUTSIDE, WEB, Hosts
from tests.support.routes.pebble import Pebble, run_pebble


@contextmanager
def certificate_authority(hosts: Hosts) -> Iterator[Pebble]:
    """Run a CA that the hosts reach. The root of what it issues is in `issuer.pem`."""
    with run_pebble(
        hosts.folder / "ca",
        f"{OUTSIDE}:9400",
        f"{OUTSIDE}:53",
        prefix=hosts.outside.prefix,
        managementListenAddress=f"{OUTSIDE}:9401",
    ) as ca:
        hosts.outside.until(f"{CURL} --cacert {ca.ca_file} -o issuer.pem https://{OUTSIDE}:9401/roots/0")
        yield ca


@contextmanager
def readme_cluster(hosts: Hosts, package: Path, code: Path = ROOT) -> Iterator[None]:
    """Use the `covey` of `code`, and wait until all hosts serve `app.test`."""
    hosts.up(1, 2, 3)
    add = f"covey node add --package {shlex.quote(str(package))}"
    with certificate_authority(hosts) as ca:
        hosts.outside.run(f"""
            export PYTHONPATH={shlex.quote(str(code))}
            {add} --init root@192.0.2.1
            {add} --role manager root@192.0.2.2
            {add} --role manager root@192.0.2.3
            covey route acme enable --agree-tos --directory {ca.directory} --ca-file {ca.ca_file}
            covey service create --name web --replicas 3 --route app.test=80 {WEB}
        """)
        until_all_serve(hosts, 3, https)
        yield

"""The README's three hosts with HTTPS, made by its own commands. The CA is pebble."""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.commands.pages import BLOCK, ROOT
from tests.support.hosts.served_tasks import CURL, https, until_all_serve
from tests.support.hosts.systemd_hosts import OUTSIDE, WEB, Hosts
from tests.support.routes.pebble import Pebble, run_pebble


def _commands(readme: Path, ca: Pebble) -> str:
    (script,) = (each["text"] for each in BLOCK.finditer(readme.read_text()) if "--init" in each[0])
    ours = {
        "https://acme-v02.api.letsencrypt.org/directory": f"{ca.directory} --ca-file {ca.ca_file}",
        "app.example.com": "app.test",
        "nginx": WEB,
    }
    for example, value in ours.items():
        assert example in script
        script = script.replace(example, value)
    return script


@contextmanager
def readme_cluster(hosts: Hosts, package: Path, code: Path = ROOT) -> Iterator[None]:
    """Use the README and the `covey` of `code`, and wait until all hosts serve. The CA's root is in `issuer.pem`."""
    hosts.up(1, 2, 3)
    (hosts.folder / "dist").symlink_to(package.parent)
    with run_pebble(
        hosts.folder / "ca",
        f"{OUTSIDE}:9400",
        f"{OUTSIDE}:53",
        prefix=hosts.outside.prefix,
        managementListenAddress=f"{OUTSIDE}:9401",
    ) as ca:
        hosts.outside.until(f"{CURL} --cacert {ca.ca_file} -o issuer.pem https://{OUTSIDE}:9401/roots/0")
        hosts.outside.run(
            f"unset COVEY_HOST\nexport PYTHONPATH={shlex.quote(str(code))}\n{_commands(code / 'README.md', ca)}"
        )
        until_all_serve(hosts, 3, https)
        yield

"""Asks test hosts from outside which tasks of the sample web server they reach."""

import re
from collections.abc import Callable

from tests.support.hosts.systemd_hosts import UNTIL_S, Host, Hosts
from tests.support.waiting import wait_until

CURL = "curl -q -sSf -m 5 -H 'Connection: close'"
Target = Callable[[Host], str]
"""Returns curl's arguments for a host. The URL comes last."""


def port(host: Host) -> str:
    return f"http://{host.address}:8080/"


def https(host: Host) -> str:
    return f"--cacert issuer.pem --resolve app.test:443:{host.address} https://app.test/"


def until_all_serve(hosts: Hosts, replicas: int, *targets: Target) -> None:
    """Wait until each host answers a series of requests without a failure, and from that many tasks."""
    for host in hosts:
        for target in targets:
            until_serves(hosts, target(host), replicas)


def until_serves(hosts: Hosts, arguments: str, replicas: int) -> None:
    last = ""

    def serves() -> bool:
        nonlocal last
        done = hosts.outside.attempt(f"{CURL} --fail-early {arguments}'?[1-{5 * replicas}]'")
        last = done.stdout + done.stderr
        return done.returncode == 0 and len(set(re.findall(r"task=(\S+)", done.stdout))) == replicas

    wait_until(f"{replicas} tasks to answer {arguments}", serves, UNTIL_S, lambda: last)

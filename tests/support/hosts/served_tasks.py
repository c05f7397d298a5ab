"""Asks test hosts from outside which tasks of the sample web server they reach."""

import re
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from threading import Event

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


@contextmanager
def no_request_lost(hosts: Hosts, *arguments: str) -> Iterator[None]:
    """Send five requests a second with each of curl's `arguments`, for at most 20 minutes. None may fail."""
    ended = Event()

    def send(to: str) -> int:
        for series in range(1, 301):
            answers = hosts.outside.run(f"{CURL} -m 30 --fail-early --rate 5/s {to}'?[1-20]'")
            assert answers.count("task=") == 20, answers
            if ended.is_set():
                return series * 20
        raise AssertionError("the requests ended before the test did")

    with ThreadPoolExecutor(len(arguments)) as pool:
        counts = pool.map(send, arguments)
        try:
            yield
        finally:
            ended.set()
        print(f"all {sum(counts)} requests were answered")

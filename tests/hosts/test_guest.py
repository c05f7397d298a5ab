"""Covey as a guest of its host: the host's services, its journal, and its security updates."""

import json
import shlex
from pathlib import Path

import pytest

from tests.support.hosts.systemd_hosts import APT, TOOLS, WEB, Host, Hosts

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]

PROXY = "pgrep -u haproxy -f /run/covey/proxy"
LIMITED_REGISTRY = """
from http.server import *
class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if self.path == "/v2/" else 429)
        self.send_header("Retry-After", "60")
        self.end_headers()
    do_HEAD = do_GET
ThreadingHTTPServer(("127.0.0.1", 5429), Handler).serve_forever()
"""


def units(host: Host) -> set[str]:
    """The services that run or are enabled, without those that systemd starts on demand."""
    kinds = "--no-legend --plain --type=service,socket,timer,path"
    listed = host.run(
        f"systemctl list-units {kinds} --state=active; systemctl list-unit-files {kinds} --state=enabled"
    )
    names = {line.split()[0] for line in listed.splitlines()}
    return {each for each in names if "@" not in each and not each.startswith(("systemd-", "dbus."))}


@pytest.fixture(scope="module")
def units_before(hosts: Hosts, package: Path) -> set[str]:
    return units(hosts.up(1)[0])


@pytest.fixture(scope="module")
def host(hosts: Hosts, package: Path, units_before: set[str]) -> Host:
    hosts.outside.run(
        f"env -u COVEY_HOST covey node add --package {shlex.quote(str(package))} --init root@{hosts[1].address}"
    )
    return hosts[1]


def test_node_add_leaves_only_coveyd_running(host: Host, units_before: set[str]) -> None:
    assert units(host) == units_before | {"coveyd.service"}
    host.run("test -x /usr/sbin/haproxy -a -x /usr/bin/restic")


def test_security_updates_reach_the_proxy(hosts: Hosts, host: Host) -> None:
    host.run(f"covey service create --name web --route app.test=80 {WEB}")
    hosts.outside.until("covey route ca >root.pem")
    ask = f"curl -q -sSf -m 5 --cacert root.pem --resolve app.test:443:{host.address} https://app.test/"
    hosts.outside.until(ask)

    def reinstall(name: str) -> None:
        old = host.run(PROXY)
        host.run(f"{APT} install --reinstall {name}")
        host.until(f"test ! -e /proc/{old}")
        hosts.outside.until(ask)
        assert "(deleted)" not in host.run(f"grep r-xp /proc/$({PROXY})/maps")

    reinstall("libssl3t64")
    old = host.run(PROXY)
    host.run("rm /usr/lib/*/liblua5*")
    assert "liblua" in host.until("covey node inspect h1 | grep -C3 proxy-outdated")
    assert host.run(PROXY) == old
    hosts.outside.run(ask)
    reinstall("haproxy liblua5.4-0")
    host.until("covey node inspect h1 >/tmp/node; ! grep proxy-outdated /tmp/node")
    assert "haproxy.service" not in units(host)


def test_why_names_a_rate_limit(host: Host) -> None:
    host.run(f"systemd-run --unit registry python3 -c {shlex.quote(LIMITED_REGISTRY)}")
    host.until("ss -ltn | grep :5429")
    host.run("covey service create --detach --name limited 127.0.0.1:5429/web:1")
    host.until("covey service why limited | grep 'being prepared.*rate limit'")
    host.run("covey service rm limited; systemctl stop registry")


def test_log_lines_have_their_priority(host: Host) -> None:
    settings = "/etc/covey/coveyd.toml"
    host.run(f"mkdir -p /etc/covey; echo 'nonsense = [' >>{settings}; systemctl reload coveyd")
    try:
        host.until("journalctl -u coveyd | grep 'cannot reload'")
        host.attempt("systemctl restart coveyd")
        host.until(f"journalctl -u coveyd -p err -o cat | grep -v 'cannot reload' | grep {settings}", 30)
    finally:
        host.run(f"sed -i /^nonsense/d {settings}; systemctl restart coveyd")
    entries = [json.loads(line) for line in host.run("journalctl --all -t coveyd -o json").splitlines()]
    found = {
        (*each["MESSAGE"].split()[1:3], each["PRIORITY"]) for each in entries if each["MESSAGE"][:4].isdigit()
    }
    assert {("coveyd", "ERROR", "3"), ("agent", "WARNING", "4"), ("manager", "INFO", "6")} <= found
    assert {each[1:] for each in found} == {("ERROR", "3"), ("WARNING", "4"), ("INFO", "6")}


def test_the_agent_starts_after_a_container_with_deep_folders(host: Host) -> None:
    host.run("coveyd --wait")
    host.run(f"covey run --name deep {TOOLS} mkdir -p /deep{'/a' * 1100}; covey rm deep")
    host.until("test -z $(ls -A /var/lib/covey/kept)")
    host.run("systemctl restart coveyd; coveyd --wait")
    assert host.run(f"covey run --rm {TOOLS} echo alive") == "alive"


def test_node_add_leaves_the_users_haproxy_alone(hosts: Hosts, host: Host, package: Path) -> None:
    (other,) = hosts.up(2)
    other.run(f"{APT} update; {APT} install haproxy; systemctl is-active haproxy")
    show = "systemctl show haproxy --property MainPID,ActiveState,UnitFileState"
    state, before = other.run(show), units(other)
    hosts.outside.run(f"covey node add --package {shlex.quote(str(package))} admin@{other.address}")
    assert (other.run(show), units(other)) == (state, before | {"coveyd.service"})

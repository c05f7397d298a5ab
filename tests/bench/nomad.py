"""A real Nomad to compare with: its agents and their Docker driver, on the hosts of `docker_swarm`.

By default, Nomad asks the metadata services of clouds, HashiCorp's server for updates, Consul and Vault. So it is
started only here: with a configuration that turns all that off, and after a check that its host has no way out.
"""

import http.client
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Collection, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import aiohttp

from covey.errors import Unavailable
from covey.io import netns
from devcluster import cgroups, namespaces
from devcluster.cluster_config import DevClusterConfig
from devcluster.fabric import Fabric
from devcluster.paths import FABRIC, ClusterPaths, address_of
from tests.bench.docker_packages import current
from tests.bench.docker_swarm import docker_hosts, load_image
from tests.bench.figures import NOMAD
from tests.bench.swarm import IMAGE, Cost, Json, Swarm, first_accepted
from tests.bench.timing import TIMEOUT_S
from tests.support.waiting import wait_until

CPU_MHZ, MEMORY_MB, DISK_MB = 10, 32, 110  # Nomad's defaults would not let 100 tasks fit a small machine
_HTTP_PORT, _RPC_PORT, _GOSSIP_PORT = 4646, 4647, 4648
# A newer Nomad may know more clouds, so only these fingerprinters run. They read the host itself.
_LOCAL = "arch,bridge,cgroup,cni,cpu,host,landlock,memory,network,nomad,plugins_cni,signal,storage"
_REMOTE = "env_aws,env_gce,env_azure,env_digitalocean,consul,vault"
_START_TIMEOUT_S = 240.0
_numbers = itertools.count()


@dataclass
class Nomad:
    """One cluster. Requests go to the server `asked`. `hosts` has the processes, their CPU time and the power switch.

    As for a `Swarm`, the time at which a task began to run is taken from its status.
    """

    hosts: Swarm
    asked: str = "m1"

    def request(self, method: str, url: str, given: object = None) -> Any:
        with closing(http.client.HTTPConnection("127.0.0.1", _HTTP_PORT)) as connection:
            connection.auto_open, connection.sock = False, self._socket()
            connection.sock.settimeout(TIMEOUT_S)
            connection.sock.connect(("127.0.0.1", _HTTP_PORT))
            connection.request(method, f"/v1{url}", None if given is None else json.dumps(given))
            response = connection.getresponse()
            body = response.read().decode()
        if response.status >= 500:
            raise Unavailable(f"Nomad: {method} {url}: {body}")
        assert response.status == 200, f"Nomad: {method} {url}: {body}"
        return json.loads(body)

    def _socket(self) -> socket.socket:
        return netns.socket_inside(self.hosts.paths.netns(self.asked), socket.AF_INET, socket.SOCK_STREAM)

    def version(self) -> str:
        return str(self.request("GET", "/nodes")[0]["Version"])

    def leader(self) -> str:
        address = self.request("GET", "/status/leader").partition(":")[0]
        return next(node for node in self.hosts.config.manager_nodes if address_of(node) == address)

    def is_ready(self) -> bool:
        """Return whether all servers vote, and all nodes can run containers."""
        config, nodes = self.hosts.config, self.request("GET", "/nodes")
        servers = self.request("GET", "/operator/raft/configuration")["Servers"]
        ready = [each for each in nodes if each["Status"] == "ready"]
        working = [each for each in ready if each["Drivers"].get("docker", {}).get("Healthy")]
        return len(working) == len(config.nodes) and sum(each["Voter"] for each in servers) == config.managers

    def allocations(self, job: str) -> list[Json]:
        """Return the allocations that run and are meant to. Each has one task."""
        found = self.request("GET", f"/job/{job}/allocations")
        return [each for each in found if (each["DesiredStatus"], each["ClientStatus"]) == ("run", "running")]

    def create(self, count: int, node: str = "") -> tuple[str, Cost]:
        """Register a job, and wait until its last task runs."""
        job, stop = new_job(count, node), self.hosts.stopwatch()
        self.request("POST", "/jobs", job)
        return job["Job"]["ID"], stop(self.wait_running(job["Job"]["ID"], count))

    def remove(self, job: str) -> Cost:
        """Stop the only job, and wait until no container has a process."""
        stop = self.hosts.stopwatch()
        self.request("DELETE", f"/job/{job}")
        return stop(self.hosts.wait_containers(0))

    def wait_running(self, job: str, count: int, besides: Collection[str] = ()) -> float:
        """Wait until so many tasks run besides those of the allocations named, and return when the last one began to."""

        def last_start_s() -> float:
            if self.request("GET", f"/job/{job}/summary")["Summary"]["sleep"]["Running"] < count:
                return 0.0  # the whole list would cost Nomad time that it needs for the starts
            tasks = [
                each["TaskStates"]["sleep"] for each in self.allocations(job) if each["ID"] not in besides
            ]
            starts = [datetime.fromisoformat(task["StartedAt"]).timestamp() for task in tasks]
            return max(starts) if len(starts) == count else 0.0

        return wait_until(f"{count} running tasks on Nomad", last_start_s, _START_TIMEOUT_S, self.log)

    async def first_accepted_write(self) -> float:
        """Try to register jobs without tasks, and return the time at which the first one was accepted."""
        connector = aiohttp.TCPConnector(limit=0, socket_factory=lambda _address: self._socket())
        return await first_accepted(connector, f"http://127.0.0.1:{_HTTP_PORT}/v1/jobs", partial(new_job, 0))

    def log(self) -> str:
        return _log_file(self.hosts.paths, self.asked).read_text()[-5_000:]


@contextmanager
def nomad_cluster(program: str, config: DevClusterConfig) -> Iterator[Nomad]:
    """A cluster in which each node has the image and has run a task, as the first takes longer. It is removed afterwards.

    Managers are servers and clients in one agent, and workers are clients.
    """
    with docker_hosts(config, current()) as hosts:
        Fabric(hosts.paths).publish([str(_RPC_PORT), str(_GOSSIP_PORT)])
        load_image(hosts)
        nomad = Nomad(replace(hosts, name=NOMAD))
        _make_keys(program, nomad)
        for node in config.nodes:
            _start(program, hosts, node, client=True)
        wait_until("Nomad's nodes to be ready", nomad.is_ready, TIMEOUT_S, nomad.log)
        nomad.remove(nomad.create(len(config.nodes))[0])
        yield nomad


def _make_keys(program: str, nomad: Nomad) -> None:
    """Run the servers alone until they have their keys. A client that comes before that waits up to 30 s to try again."""
    hosts = nomad.hosts
    servers = {_start(program, hosts, node, client=False) for node in hosts.config.manager_nodes}
    wait_until("Nomad's keys", partial(nomad.request, "GET", "/operator/keyring/keys"), TIMEOUT_S, nomad.log)
    for pid in servers:
        os.kill(pid, signal.SIGKILL)
    wait_until("Nomad's servers to end", lambda: servers.isdisjoint(hosts.processes()))


def new_job(count: int, node: str = "") -> Json:
    """Return a job with a new name, as close to `Swarm.spec` as Nomad allows. With `node`, its tasks run only there."""
    task = {
        "Name": "sleep",
        "Driver": "docker",
        "Config": {"image": IMAGE, "entrypoint": ["sleep"], "args": ["1000000"]},
        "KillSignal": "SIGKILL",
        "Resources": {"CPU": CPU_MHZ, "MemoryMB": MEMORY_MB},
    }
    group = {
        "Name": "sleep",
        "Count": count,
        "Tasks": [task],
        "EphemeralDisk": {"SizeMB": DISK_MB},
        "RestartPolicy": {"Delay": 0},
        "ReschedulePolicy": {"Delay": 5 * 10**9, "DelayFunction": "constant"},  # the least that it takes
        "Update": {"MaxParallel": 0},  # no deployment, which would watch the tasks' health
        "Spreads": [{"Attribute": "${node.unique.name}", "Weight": 100}],  # the others do so by default
        "Constraints": [{"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": node}] if node else [],
    }
    return {"Job": {"ID": f"bench{next(_numbers)}", "Type": "service", "TaskGroups": [group]}}


def configuration(hosts: Swarm, node: str, *, client: bool) -> str:
    """Return an agent's configuration. It sets no timeout."""
    address, servers = address_of(node), [address_of(each) for each in hosts.config.manager_nodes]
    server = f"""
        server {{
          enabled          = true
          bootstrap_expect = {len(servers)}
          server_join {{
            retry_join     = {json.dumps(servers)}
            retry_interval = "1s"
          }}
        }}
    """
    return f"""
        name      = "{node}"
        data_dir  = "{hosts.paths.home(node) / "nomad"}"
        bind_addr = "{address}"
        addresses {{ http = "127.0.0.1" }}
        advertise {{ http = "127.0.0.1" }}

        disable_update_check        = true
        disable_anonymous_signature = true
        consul {{
          auto_advertise   = false
          server_auto_join = false
          client_auto_join = false
        }}

        client {{
          enabled           = {json.dumps(client)}
          servers           = {json.dumps(servers)}
          network_interface = "eth0"
          options = {{
            "fingerprint.allowlist" = "{_LOCAL}"
            "fingerprint.denylist"  = "{_REMOTE}"
            "driver.allowlist"      = "docker"
          }}
        }}
        plugin "docker" {{
          config {{
            endpoint = "unix://{hosts.socket_of(node)}"
            gc {{ image = false }} # no registry has it
          }}
        }}
        {server if node in hosts.config.manager_nodes else ""}
    """


def ways_out(paths: ClusterPaths, node: str) -> list[str]:
    """Return what could take a packet of the node beyond its cluster: nothing, on a host that `docker_hosts` made."""

    def listed(member: str, *words: str) -> list[Json]:
        found: list[Json] = json.loads(namespaces.run(paths.netns(member), ["ip", "-json", *words]))
        return found

    def links_up(member: str) -> set[str]:
        return {each["ifname"] for each in listed(member, "link", "show") if "UP" in each["flags"]}

    routes = [
        each for family in ("-4", "-6") for each in listed(node, family, "route", "show", "table", "all")
    ]
    links = links_up(node) - {"lo", "eth0", "docker0"}
    ports = links_up(FABRIC) - {"lo", "br0"}
    return [
        *(f"a route to {each['dst']}" for each in routes if each["dst"] == "default" or "gateway" in each),
        *(f"the link {name}" for name in sorted(links)),
        *(
            f"the switch's link {name}"
            for name in sorted(ports)
            if not paths.netns(name.removeprefix("to-")).exists()
        ),
    ]


def _start(program: str, hosts: Swarm, node: str, *, client: bool) -> int:
    """Start an agent, and return its process id."""
    paths = hosts.paths
    if found := ways_out(paths, node):
        raise AssertionError(f"Nomad is not started, because {node} has {', '.join(found)}")
    file, root = paths.home(node) / "nomad.hcl", f"{paths.cgroup(node)}/nomad-root"
    file.write_text(configuration(hosts, node, client=client))
    cgroups.create(root)
    pid = subprocess.check_output(
        [
            sys.executable, "-m", "devcluster.launch", "--cgroup", paths.cgroup(node), "--net", paths.netns(node),
            "--hostname", node, "--log", _log_file(paths, node), "--",
            "unshare", "--mount", "--propagation", "private", "bash", Path(__file__).with_name("nomad_host.sh"),
            program, file, root, *(tree.root for tree in cgroups.cgroup_trees()),
        ],
    )  # fmt: skip
    return int(pid)


def _log_file(paths: ClusterPaths, node: str) -> Path:
    return paths.log(node).with_name("nomad.log")

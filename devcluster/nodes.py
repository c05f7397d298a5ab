"""Boot and power loss of a node, and crashes of its processes."""

import json
import os
import select
import signal
import socket
import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

from covey.client.localhost import LOCALHOST_SOCKET
from covey.errors import FailedPrecondition, Unavailable
from covey.io import netns
from covey.io.cleanup import clean_up
from covey.io.process import open_pidfd, stat_after_name
from covey.model.nodes.node_config import CDI_SPEC_DIRS

from . import cluster_config, members, slow_links, volume_disks
from .fabric import Fabric
from .paths import REGISTRY, ClusterPaths, address_of

_boot_timeout_s = 300.0  # an emulated host can take over a minute; a coveyd that dies ends the wait at once
_killed_timeout_s = 5.0
modules = {"agent": "agent", "dns": "agent.dns", "gateway": "gateway", "manager": "manager"}


def boot(paths: ClusterPaths, node: str) -> None:
    """Boot a node: create its network, then start coveyd.

    A running node does not change. If only coveyd has died, only coveyd is started, as an init system would do.
    """
    if coveyd_runs(paths, node):
        return
    if not (netns.exists(paths.netns(node)) and members.is_running(paths, node)):
        power_loss(paths, node)  # left by an interrupted command
        Fabric(paths).plug(node)
    for folder in (paths.state(node), paths.run(node), paths.log(node).parent):
        folder.mkdir(parents=True, exist_ok=True)
    if size := cluster_config.load(paths).btrfs_bytes(node):
        volume_disks.attach(paths, node, size)
    with suppress(FileExistsError):
        (paths.run(node) / LOCALHOST_SOCKET).symlink_to(paths.localhost_socket)
    pid = members.start(paths, node, coveyd(paths, node))
    members.note(paths, node, f"started coveyd ({pid})")


def reload(paths: ClusterPaths, node: str) -> None:
    """Write the node's settings again, and have its coveyd read them if it runs."""
    coveyd(paths, node)
    for pid in members.processes_of_module(paths, node, "node"):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGHUP)


def coveyd_runs(paths: ClusterPaths, node: str) -> bool:
    """Return whether the node's coveyd is running."""
    return bool(members.processes_of_module(paths, node, "node"))


def coveyd(paths: ClusterPaths, node: str) -> list[str]:
    """Write the node's settings to `coveyd.toml`, and return the command that starts its coveyd.

    The file has all settings, because the machine may have a configuration file for another coveyd.
    """
    file = paths.home(node) / "coveyd.toml"
    # Such values have the same format in JSON and TOML.
    lines = (f"{name} = {json.dumps(value)}\n" for name, value in settings(paths, node).items())
    file.write_text("".join(lines))
    return [sys.executable, "-P", "-m", "node", "--config", str(file)]


def settings(paths: ClusterPaths, node: str) -> dict[str, int | str | Sequence[str]]:
    """Return the node's settings, and write the `resolv.conf` that they name."""
    resolv_conf = paths.home(node) / "resolv.conf"
    resolv_conf.write_text("# A dev cluster has no DNS server for names outside the cluster.\n")
    return {
        "state-dir": str(paths.state(node)),
        "run-dir": str(paths.run(node)),
        "node-name": node,
        "cgroup-parent": f"/{paths.cgroup(node)}/{members.tasks_group}",
        "resolv-conf": str(resolv_conf),
        "docker-socket": str(paths.docker_socket(node)),
        "replace-docker-socket": True,  # this machine's Docker knows nothing of the cluster
        "metrics-address": "127.0.0.1",
        "image-gc-high-threshold": 100,  # images and the trash must not depend on how full this machine's disk is
        "insecure-registry": [address_of(REGISTRY)],
        "generic-resource": cluster_config.load(paths).generic_of(node),
        "allow": cluster_config.load(paths).allowed_on(node),
        "cdi-spec-dir": [*CDI_SPEC_DIRS, str(paths.home(node) / "cdi")],
    }


def wait_for_answer(paths: ClusterPaths, node: str) -> None:
    """Wait until the node's coveyd accepts connections."""
    try:
        members.wait_until(
            lambda: _answers(paths.socket(node)),
            f"{node}'s coveyd on {paths.socket(node)}",
            _boot_timeout_s,
            lambda: coveyd_runs(paths, node),
        )
    except Unavailable as error:
        raise Unavailable(
            f"{error}\nthe end of {paths.log(node)}:\n{members.log_tail(paths, node)}"
        ) from error


def _answers(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(2)
        try:
            client.connect(str(path))
        except OSError:
            return False
        return True


def power_loss(paths: ClusterPaths, node: str) -> None:
    """Cut the power of a node: its processes, network and memory are lost, and its disk remains.

    The link is removed first. Otherwise the kernel would close the connections of the killed processes.
    """
    Fabric(paths).cut(node)
    members.power_off(paths, node)
    slow_links.restore(paths, node)
    Fabric(paths).unplug(node)
    clean_up(paths.run(node))


def kill_process(paths: ClusterPaths, node: str, role: str) -> None:
    """Kill the node's `agent` or `manager`, like a crash. coveyd starts it again."""
    pids = members.processes_of_module(paths, node, modules[role])
    if not pids:
        raise FailedPrecondition(f"{node} has no running {role}")
    members.note_signal(paths, node, pids, signal.SIGKILL)
    kill_and_wait(pids, f"the {role} of {node}")


def kill_and_wait(pids: Iterable[int], what: str) -> None:
    """Kill processes, and wait for their end: until then, they would be taken for running ones."""
    for pid in pids:
        # A process loses its command line before it closes its sockets; its pidfd tells when it has done both.
        with suppress(ProcessLookupError), open(open_pidfd(pid), "rb", buffering=0) as pidfd:
            os.kill(pid, signal.SIGKILL)
            if not select.select([pidfd], [], [], _killed_timeout_s)[0]:
                raise Unavailable(f"{what} has not ended {_killed_timeout_s:g} s after SIGKILL")


def pause(paths: ClusterPaths, node: str, role: str | None = None) -> None:
    """Freeze the node's own processes, or only its `manager`, `agent` or `dns` (SIGSTOP)."""
    if role is None:
        pids = sorted(members.processes_of_member(paths, node))
    else:
        pids = members.processes_of_module(paths, node, modules[role])
    if not pids:
        raise FailedPrecondition(f"{node} has no running {role or 'process'}")
    _signal(pids, signal.SIGSTOP)


def resume(paths: ClusterPaths, node: str) -> None:
    """Let the node's own processes continue."""
    _signal(members.processes_of_member(paths, node), signal.SIGCONT)


def _signal(pids: Iterable[int], number: signal.Signals) -> None:
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)


def state_of(paths: ClusterPaths, node: str) -> str:
    """Return `running`, `cut` (its link is down), `paused`, `stopped` (coveyd does not run) or `off`."""
    if not coveyd_runs(paths, node):
        return "stopped" if members.is_running(paths, node) else "off"
    if any(_is_paused(pid) for pid in members.processes_of_member(paths, node)):
        return "paused"
    return "cut" if Fabric(paths).is_cut(node) else "running"


def _is_paused(pid: int) -> bool:
    try:
        return stat_after_name(pid)[0] == "T"
    except (FileNotFoundError, ProcessLookupError):
        return False

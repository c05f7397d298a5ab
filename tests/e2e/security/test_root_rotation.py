"""The root certificate is rotated on real clusters: by `covey` and by `docker`, under faults, and from a backup."""

import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from covey.identity import NodeIdentity, node_identity
from covey.model.cluster.root_rotation import RotationPhase, phase_of
from covey.model.objects import Cluster
from devcluster import members, nodes, queries
from devcluster.paths import address_of
from tests.support.clusters.elsewhere import Elsewhere
from tests.support.clusters.managers import SeveralManagers, several_managers
from tests.support.commands import warm_covey
from tests.support.docker_api.docker_command import docker, shown

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

ROTATE = ("cluster", "ca", "--rotate")


@pytest.fixture
def dev(request: pytest.FixtureRequest) -> Iterator[SeveralManagers]:
    """This many managers and workers, with a service on the managers, and time for a busy machine's agents."""
    with several_managers("ca", *getattr(request, "param", (1, 1))) as made:
        made.covey("cluster", "update", "--dispatcher-heartbeat", "5s")
        made.create("web", "--replicas", "3", "--constraint", "node.role==manager", f"{made.web}:1")
        yield made


def cluster_of(dev: SeveralManagers) -> Cluster:
    return dev.call(lambda client: client.cluster())


def identity_of(dev: SeveralManagers, node: str) -> NodeIdentity:
    found = node_identity.load(dev.paths.state(node) / "identity")
    assert found is not None
    return found


def until_all_trust_only_a_new_root(dev: SeveralManagers, old: str) -> str:
    dev.until("the end of the rotation", lambda: phase_of(cluster_of(dev)) is None, 180)
    new = dev.covey("cluster", "ca")
    assert new != old
    assert {identity_of(dev, node).root_pem.decode() for node in dev.config.nodes} == {new}
    return new


def until_waits_only_for(dev: SeveralManagers, node: str, phase: RotationPhase) -> None:
    note = rf"step {phase.value} of 3: 4 of 5 nodes .*; waiting for {node} \(down\)"
    dev.until(note, lambda: re.search(note, str(dev.status(dev.leader())["notes"])), 120)


def openssl_root(directory: Path) -> tuple[Path, Path]:
    root, key = directory / "root.pem", directory / "root-key.pem"
    made = "openssl req -x509 -newkey rsa:3072 -nodes -days 3650 -subj /CN=example-root"
    subprocess.run([*made.split(), "-keyout", key, "-out", root], check=True, capture_output=True, timeout=60)
    return root, key


@pytest.mark.parametrize("dev", [(3, 2)], indirect=True)
def test_a_rotation_waits_for_a_node_and_survives_elections_and_kills(dev: SeveralManagers) -> None:
    containers, old = dev.processes("web"), dev.covey("cluster", "ca")
    off, on = "w1", "w2"
    nodes.power_loss(dev.paths, off)
    dev.covey(*ROTATE, "--detach")
    assert "w1 Needs Rotation" in dev.covey("node", "ls", "--format", "{{.Hostname}} {{.TLSStatus}}")
    dev.covey(*ROTATE, "--detach")  # supersedes the first
    for phase in RotationPhase:  # the workers take turns in holding it at a step
        dev.kill(on, "agent")
        dev.kill_manager(dev.leader())
        dev.until_managers_answer()
        until_waits_only_for(dev, off, phase)
        if phase is not RotationPhase.DISTRUST:
            nodes.power_loss(dev.paths, on)
        nodes.boot(dev.paths, off)
        off, on = on, off
    until_all_trust_only_a_new_root(dev, old)

    for node in dev.config.manager_nodes:  # all connections are made anew
        dev.kill(node, "manager")
    dev.until_managers_answer()
    dev.until_agents_answer()
    assert dev.processes("web") == containers


def test_docker_and_covey_rotate_cancel_and_refuse(dev: SeveralManagers, tmp_path: Path) -> None:
    containers, api = dev.processes("web"), dev.paths.docker_socket("m1")
    old, token = dev.covey("cluster", "ca"), dev.covey("join-token", "-q", "worker").strip()
    done = docker(api, "swarm", "ca", "--rotate", "--cert-expiry", "720h", timeout_s=180)
    assert done.returncode == 0, done.stderr
    second = until_all_trust_only_a_new_root(dev, old)
    assert done.stdout.endswith(second)
    assert "valid for 720h" in dev.covey("cluster", "update")
    assert shown(api, "node", "ls", "--format", "{{.TLSStatus}}") == ["Ready"] * 2
    assert shown(api, "swarm", "update", "--task-history-limit", "7") == ["Swarm updated."]
    assert phase_of(cluster_of(dev)) is None, "the counter that docker sends back starts no rotation"

    root, key = openssl_root(tmp_path)
    current, own = tmp_path / "current.pem", ("--ca-cert", str(root), "--ca-key", str(key))
    current.write_text(second)
    assert "does not match" in dev.refused(*ROTATE, "--ca-cert", str(current), "--ca-key", str(key))
    assert "sign all certificates themselves" in dev.refused(*ROTATE, "--external-ca", "protocol=cfssl")
    external = ("--ca-cert", str(root), "--external-ca", "protocol=cfssl,url=https://ca.invalid")
    assert "--external-ca" in docker(api, "swarm", "ca", "--rotate", *external).stderr

    nodes.power_loss(dev.paths, "w1")
    assert docker(api, "swarm", "ca", "--rotate", "--detach", *own).returncode == 0
    assert shown(api, "info", "--format", "{{.Swarm.Cluster.RootRotationInProgress}}") == ["true"]
    assert dev.covey(*ROTATE, "--ca-cert", str(current)) == second
    nodes.boot(dev.paths, "w1")
    nodes.wait_for_answer(dev.paths, "w1")

    expected, secret = root.read_text(), key.read_text().splitlines()[3]
    for file in (root, key):
        file.write_text(file.read_text(), encoding="utf-8-sig", newline="\r\n")
    environment = os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
    rotated = warm_covey.run([*ROTATE, *own], environment, 180)
    assert "step 1 of 3" in rotated.stderr
    assert rotated.stdout == until_all_trust_only_a_new_root(dev, second) == expected
    assert not any(secret in members.log_tail(dev.paths, node, 100_000) for node in dev.config.nodes)

    dev.covey("leave", node="w1")
    assert "rotated since" in dev.refused("join", "--token", token, address_of("m1"), node="w1")
    dev.covey("join", "--token", dev.covey("join-token", "-q", "worker").strip(), address_of("m1"), node="w1")
    assert dev.processes("web") == containers


def test_people_are_named_and_get_new_certificates(dev: SeveralManagers, tmp_path: Path) -> None:
    settings = dev.paths.home("m1") / "coveyd.toml"
    settings.write_text(f'{settings.read_text()}docker-address = "0.0.0.0"\n')
    dev.kill("m1", "node", signal.SIGHUP)
    elsewhere, issue = Elsewhere(dev, tmp_path), ("cluster", "client-certificate", "--directory")
    dev.until("the port", lambda: "serving Docker's clients on 0.0" in members.log_tail(dev.paths, "m1", 500))
    dev.covey(*issue, str(tmp_path / "anna"), "anna")
    assert elsewhere.run("docker", "node", "ls").returncode == 0

    assert "with its flags: anna" in dev.refused(*ROTATE)
    assert "with its flags: anna" in docker(dev.paths.docker_socket("m1"), "swarm", "ca", "--rotate").stderr
    assert "on a manager" in elsewhere.run("covey", *ROTATE, "--revoke-clients").stderr
    assert "on a manager" in elsewhere.run("docker", "swarm", "ca", "--rotate").stderr
    dev.covey(*ROTATE, "--revoke-clients", timeout_s=180)
    assert "rotated" in elsewhere.run("covey", "node", "ls").stderr

    dev.covey(*issue, str(tmp_path / "new"), "anna")
    assert elsewhere.run("covey", "node", "ls", certificate="new").returncode == 0
    dev.until("docker", lambda: elsewhere.run("docker", "node", "ls", certificate="new").returncode == 0, 20)
    assert elsewhere.run("docker", "node", "ls").returncode != 0


def test_a_backup_from_the_first_step_has_the_old_root_and_continues_the_rotation(
    dev: SeveralManagers,
) -> None:
    dev.create("stays", "--constraint", "node.role==worker", f"{dev.web}:1")
    old, file = dev.covey("cluster", "ca"), dev.paths.root / "backup"
    containers, before = dev.processes("stays"), identity_of(dev, "m1").identity.node_id
    dev.kill("w1", "node", signal.SIGSTOP)
    try:
        dev.covey(*ROTATE, "--detach")
        dev.covey("cluster", "backup", "--unencrypted", str(file))
    finally:
        dev.kill("w1", "node", signal.SIGCONT)
    dev.covey(*ROTATE, timeout_s=180)
    dev.covey("leave", "--force", node="m1")
    dev.covey("cluster", "restore", "--advertise-addr", address_of("m1"), str(file), node="m1", timeout_s=120)
    assert dev.covey("cluster", "ca") == old
    dev.covey("join", "--token", dev.covey("join-token", "-q", "worker").strip(), address_of("m1"), node="w1")
    dev.until("w1 to return", lambda: "w1" in queries.ready(dev.paths, "m1"))
    dev.covey("node", "rm", "--force", before)
    until_all_trust_only_a_new_root(dev, old)
    assert dev.processes("stays") == containers

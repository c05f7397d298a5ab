"""People operate a cluster from another machine: `covey` by TCP and ssh, and the real `docker` command by TCP."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster.paths import address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.elsewhere import BIN, FAKE_SSH, Elsewhere

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]


@pytest.fixture
def elsewhere(dev: DevCluster, tmp_path: Path) -> Iterator[Elsewhere]:
    """With a port for Docker's clients on m1."""
    settings = (dev.paths.home("m1") / "coveyd.toml").read_text()
    dev.restart_with("m1", f'{settings}docker-address = "0.0.0.0"\n')
    dev.until_gateways_answer()
    yield Elsewhere(dev, tmp_path)
    dev.restart_with("m1", settings)


def test_people_operate_the_cluster_from_another_machine(elsewhere: Elsewhere, dev: DevCluster) -> None:
    directory = elsewhere.directory
    make = ("cluster", "client-certificate", "--directory")
    dev.covey(*make, str(directory / "anna"), "anna", node="m1")
    assert (directory / "anna" / "key.pem").stat().st_mode & 0o777 == 0o600
    assert "exists; choose another directory" in dev.refused(
        *make, str(directory / "anna"), "bert", node="m1"
    )
    assert "already; choose another name" in dev.refused(*make, str(directory / "bert"), "anna", node="m1")
    assert not (directory / "bert").exists()

    # covey by TCP
    assert "m1" in elsewhere.run("covey", "node", "ls").stdout
    here = ("--constraint", "node.hostname==m1")
    done = elsewhere.run("covey", "service", "create", "-d", "--name", "web", *here, f"{dev.web}:1")
    assert done.returncode == 0, done.stderr
    assert "certificate anna" in dev.covey("service", "history", "web")
    assert "only on the host itself" in elsewhere.run("covey", "leave").stderr

    # through ssh
    elsewhere.covey_host = "ssh://m1"
    script = FAKE_SSH.replace("SOCKET", str(dev.paths.socket("m1"))).replace("COVEY ", f"{BIN}/covey ")
    (directory / "ssh").write_text(script)
    (directory / "ssh").chmod(0o755)
    assert "Role: manager" in elsewhere.run("covey", "info").stdout
    wrong = elsewhere.run("covey", "-H", "ssh://m9", "service", "ls")
    assert (wrong.returncode, "ssh: cannot resolve m9" in wrong.stderr) == (3, True)

    # docker by TCP
    dev.until("the port", lambda: elsewhere.run("docker", "node", "ls").returncode == 0)
    assert "web" in elsewhere.run("docker", "service", "ls").stdout
    dev.until("the task", lambda: dev.running("web"))
    count = ("exec", "-i", dev.running("web")[0].id, "sh", "-c", "wc -c; echo after")
    done = elsewhere.run("docker", *count, given="x" * 300_000)
    assert done.stdout == "300000\nafter\n", done.stderr
    assert "only on the host itself" in elsewhere.run("docker", "swarm", "leave").stderr
    node = directory / "node"
    node.mkdir()
    names = {"root.pem": "ca.pem", "certificate.pem": "cert.pem", "key.pem": "key.pem"}
    for name, name_here in names.items():
        shutil.copy(dev.paths.state("w1") / "identity" / name, node / name_here)
    refused = elsewhere.run("docker", "node", "ls", certificate="node").stderr
    assert "this is the certificate of a node" in refused

    # a viewer, at both doors
    dev.covey(*make, str(directory / "vera"), "--role", "viewer", "vera", node="m1")
    elsewhere.covey_host = f"tcp://{address_of('m1')}"
    assert "web" in elsewhere.run("docker", "ps", certificate="vera").stdout
    for program in ("covey", "docker"):
        assert "the role viewer does not" in elsewhere.run(program, *count, certificate="vera").stderr
    dev.covey("cluster", "client-certificate", "--revoke", "vera", node="m1")

    # revoked: both are refused at once
    dev.covey("cluster", "client-certificate", "--revoke", "anna", node="m1")
    assert "was revoked" in elsewhere.run("covey", "node", "ls").stderr
    assert "was revoked" in elsewhere.run("docker", "node", "ls").stderr


VIEWERS_READ = """
covey node ls; covey cluster status; covey service ls; covey service ps web; covey service inspect web
covey service why web; covey service history web; covey service logs web; covey network inspect ingress
covey config inspect page; covey volume ls; covey volume inspect kept; covey image ls; covey system df
covey stats --no-stream; covey system audit; covey stack ls
docker info; docker version; docker node ls; docker service ls; docker service ps web; docker service inspect web
docker service logs web; docker network ls; docker config inspect page; docker ps; docker inspect TASK
docker logs TASK; docker volume inspect kept; docker image ls; docker system df -v; docker stack ls
"""
VIEWERS_ARE_REFUSED = """
covey service rm web; covey service update --plan --replicas 2 web; covey join-token worker; covey secret ls
covey cluster client-certificate --directory HERE/more more; covey cluster backup --unencrypted HERE/backup
covey system audit --repair
covey exec web true; covey top web; covey cp web:/etc/passwd HERE/copy; covey volume rm --node m1 kept
docker service rm web; docker swarm join-token worker; docker swarm unlock-key; docker secret ls
docker exec TASK true; docker top TASK; docker cp TASK:/etc/passwd HERE/copy; docker kill TASK
"""


@pytest.mark.campaign
def test_viewers_only_read(elsewhere: Elsewhere, dev: DevCluster) -> None:
    here = elsewhere.directory
    dev.covey("cluster", "client-certificate", "--role", "viewer", "--directory", str(here / "vera"), "vera")
    assert dev.covey("cluster", "client-certificate").split()[-1] == "viewer"
    (here / "page").write_text("hello")
    dev.covey("config", "create", "page", str(here / "page"))
    mount = "src=kept,dst=/kept,volume-opt=type=tmpfs,volume-opt=device=tmpfs,volume-opt=o=size=7654321"
    dev.create("web", "--constraint", "node.hostname==m1", "--mount", mount, f"{dev.web}:1")
    assert "7654321" in dev.covey("service", "inspect", "web")
    dev.until("the port", lambda: elsewhere.run("docker", "node", "ls", certificate="vera").returncode == 0)
    task = dev.running("web")[0].id

    def run(commands: str) -> Iterator[tuple[str, int, str]]:
        for command in commands.strip().replace("\n", ";").split(";"):
            words = command.replace("TASK", task).replace("HERE", str(here)).split()
            done = elsewhere.run(*words, certificate="vera")
            yield command, done.returncode, done.stdout + done.stderr

    try:
        wrong = [each for each in run(VIEWERS_READ) if each[1] or "7654321" in each[2]]
        # The docker command leaves out the message where it asks by HEAD.
        refusals = ("the role viewer does not", "Forbidden")
        wrong += [
            each
            for each in run(VIEWERS_ARE_REFUSED)
            if not each[1] or not any(r in each[2] for r in refusals)
        ]
        assert not wrong, "\n".join(map(str, wrong))
        ((_, _, report),) = run("covey system report HERE/report")
        assert "the role viewer does not allow an audit that repairs or describes hosts" in report
    finally:
        dev.covey("cluster", "client-certificate", "--revoke", "vera")
    assert "was revoked" in elsewhere.run("docker", "ps", certificate="vera").stderr

"""Autolock on real clusters, through `covey` and through `docker swarm`."""

import base64
import json
import os
import time
from pathlib import Path

import msgspec
import pytest

from covey.identity import create_request, node_identity, sign_request
from covey.identity.unlock_keys import new_unlock_key
from devcluster import members, nodes, queries
from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths, address_of
from manager.backups.runner import archive
from tests.support.clusters import traces
from tests.support.clusters.dev_cluster import DevCluster, boot_hosts, remove_cluster
from tests.support.clusters.expiry import DAY_NS, root_of
from tests.support.clusters.locked_managers import boot, files_with, key_in, restart, unlock
from tests.support.clusters.managers import several_managers
from tests.support.docker_api.docker_command import docker, shown
from tests.support.docker_api.unix_http import ask

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]

KEYS = ("PRIVATE KEY", "SWMKEY")


def test_the_only_manager(tmp_path: Path) -> None:
    with several_managers("al", managers=1, workers=0) as dev:
        (tmp_path / "secret").write_text("the data of a secret")
        dev.covey("secret", "create", "word", str(tmp_path / "secret"))
        dev.covey("network", "create", "inner")
        dev.create("web", "--network", "inner", "-p", "8080:80", "--secret", "word", f"{dev.web}:1")
        dev.create("client", "--network", "inner", dev.tools, "sleep", "1000")
        containers = dev.processes("web") | dev.processes("client")
        token = dev.covey("join-token", "-q", "manager").strip().rpartition("-")[2]
        assert files_with(dev, "m1", *KEYS) == ["identity/key.pem"]
        own, root = node_identity.load(dev.paths.state("m1") / "identity"), root_of(dev, tmp_path)
        assert own is not None
        assert "no unlock key is set" in dev.refused("unlock-key")
        assert "not locked" in unlock(dev, "m1", "")

        key = key_in(dev.covey("cluster", "update", "--autolock=true"))
        assert dev.covey("unlock-key", "-q") == f"{key}\n"
        assert restart(dev, "m1")
        assert files_with(dev, "m1", *KEYS, token, "the data of a secret") == []
        assert "covey unlock" in dev.covey("info")
        for command in (
            "service ls",
            "cluster status",
            "leave",
            "init",
            "init --force-new-cluster",
            "unlock-key",
        ):
            assert "covey unlock" in dev.refused(*command.split()), command
        dev.until("the published port", lambda: dev.answers("m1", 8080))
        api, (client,) = dev.paths.docker_socket("m1"), list(containers)[1:]
        dev.until(
            "DNS", lambda: "task=web" in docker(api, "exec", client, "wget", "-qO-", "http://web").stdout
        )
        assert "invalid key string" in unlock(dev, "m1", "hunter2")
        assert "previous key" in unlock(dev, "m1", new_unlock_key())
        assert not unlock(dev, "m1", f"  {key}\r\n")
        dev.until_agents_answer()
        assert dev.processes("web") | dev.processes("client") == containers

        dev.covey("cluster", "backup", "--unencrypted", str(tmp_path / "backup"))
        rotated = dev.covey("unlock-key", "--rotate", "-q").strip()
        nodes.power_loss(dev.paths, "m1")  # for 100 days
        signed_ns = time.time_ns() - 100 * DAY_NS
        expired = sign_request(root, create_request(own.key_pem), own.identity, signed_ns, 90 * DAY_NS)
        (dev.paths.state("m1") / "identity" / "certificate.pem").write_bytes(expired)
        assert boot(dev, "m1")
        assert "invalid key provided" in unlock(dev, "m1", key)
        assert not unlock(dev, "m1", rotated)
        dev.until_ready("web")
        assert files_with(dev, "m1", *KEYS) == []
        dev.covey("init", "--force-new-cluster")
        assert restart(dev, "m1")
        dev.covey("leave", "--force")
        assert (files_with(dev, "m1", "COVEY"), traces.containers(dev.paths, "m1")) == ([], {})

        restore = ("cluster", "restore", "--advertise-addr", address_of("m1"), str(tmp_path / "backup"))
        assert "autolock is on" in dev.covey(*restore)
        assert restart(dev, "m1")
        assert not unlock(dev, "m1", key)
        dev.covey("cluster", "update", "--autolock=false")
        assert not restart(dev, "m1")
        assert queries.services(dev.paths) == {"web", "client"}
        assert not [each for each in (key, rotated) if each in dev.paths.log("m1").read_text()]


def test_managers_that_are_down_promoted_and_demoted() -> None:
    with several_managers("am") as dev:

        def has_key(node: str, times: int) -> bool:
            return dev.paths.log(node).read_text().count("has the current unlock key") >= times

        dev.create("web", "--mode", "global", f"{dev.web}:1")
        containers = dev.processes("web")
        key = key_in(dev.covey("cluster", "update", "--autolock"))
        dev.until("all to have the key", lambda: all(has_key(node, 1) for node in ("m1", "m2", "m3")))
        dev.until_agents_answer()
        assert dev.processes("web") == containers

        nodes.power_loss(dev.paths, "m3")
        dev.until("the note", lambda: "covey unlock" in str(dev.status("m1")["notes"]))
        rotated = dev.until("a rotation", lambda: dev.covey("unlock-key", "--rotate", "-q").strip())
        assert boot(dev, "m3")
        assert "previous key" in unlock(dev, "m3", rotated)
        assert not unlock(dev, "m3", key)
        dev.until("m3 to have the new key", lambda: has_key("m3", 2))
        assert restart(dev, "m3")
        assert not unlock(dev, "m3", rotated)

        dev.covey("node", "promote", "w1", timeout_s=120)
        assert "restarting the manager" not in members.log_tail(dev.paths, "w1", 1000)
        assert files_with(dev, "w1", *KEYS) == []
        assert restart(dev, "w1")
        assert not unlock(dev, "w1", rotated)
        dev.until("a demotion", lambda: dev.covey("node", "demote", "m2", timeout_s=120))
        dev.until("m2 to be a worker", lambda: not (dev.paths.state("m2") / "identity" / "lock").exists())
        assert not restart(dev, "m2")

        nodes.power_loss(dev.paths, "m3")
        dev.until("autolock to be off", lambda: dev.covey("cluster", "update", "--autolock=false"))
        assert boot(dev, "m3")
        assert not unlock(dev, "m3", rotated)
        dev.until("m3 to follow", lambda: not (dev.paths.state("m3") / "identity" / "lock").exists())
        assert not restart(dev, "m3")


def test_a_rotation_of_the_root_and_registry_passwords_leave_nothing_readable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with several_managers("ar", managers=1, workers=0) as dev:
        login = {"auth": base64.b64encode(b"anna:password of anna").decode()}
        (tmp_path / "auth.json").write_text(json.dumps({"auths": {dev.paths.registry: login}}))
        monkeypatch.setenv("REGISTRY_AUTH_FILE", str(tmp_path / "auth.json"))
        dev.create("web", "--with-registry-auth", "--env", "WORD=not protected", f"{dev.web}:1")
        dev.covey("cluster", "backup", "--unencrypted", str(tmp_path / "backup"))
        assert b"password of anna" in msgspec.msgpack.encode(
            archive.open_archive(tmp_path / "backup", "").objects()
        )
        key = key_in(dev.covey("cluster", "update", "--autolock"))
        dev.covey("cluster", "ca", "--rotate", timeout_s=120)
        assert restart(dev, "m1")
        assert files_with(dev, "m1", *KEYS, "password of anna", login["auth"]) == []
        assert any(name.startswith("agent/") for name in files_with(dev, "m1", "not protected"))
        assert not unlock(dev, "m1", key)
        dev.until_agents_answer()


def test_a_new_cluster_and_a_key_file_that_comes_late(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    paths, config = ClusterPaths(f"af{os.getpid()}"), DevClusterConfig(managers=1, workers=0)
    dev, file, settings = DevCluster(paths, config), tmp_path / "keys", nodes.settings
    monkeypatch.setattr(nodes, "settings", lambda *given: settings(*given) | {"unlock-key-file": str(file)})
    try:
        boot_hosts(paths, config)
        key = key_in(dev.covey("init", "--autolock", "--advertise-addr", address_of("m1")))
        dev.until("a warning", lambda: "cannot unlock itself: cannot read" in dev.covey("info"))
        assert restart(dev, "m1")
        assert files_with(dev, "m1", *KEYS) == []
        file.write_text(f"{key}\r\n")
        dev.until("it to unlock itself", lambda: "Autolock: on" in dev.covey("info"))
        nodes.power_loss(paths, "m1")
        assert not boot(dev, "m1")
        dev.until("a rotation", lambda: dev.covey("unlock-key", "--rotate"))
        dev.until("a warning", lambda: f"no key in {file} unlocks this manager" in dev.covey("info"))
    finally:
        remove_cluster(paths)


def test_dockers_client() -> None:
    paths, config = ClusterPaths(f"ad{os.getpid()}"), DevClusterConfig(managers=1, workers=1)
    dev, api, other = DevCluster(paths, config), paths.docker_socket("m1"), paths.docker_socket("w1")

    def state() -> str | None:
        return ask(api, "/_ping")[0].headers["Swarm"]

    def status(key: str) -> int:
        return ask(api, "/swarm/unlock", "POST", given={"UnlockKey": key})[0].status

    def lock() -> bytes:
        path = paths.state("m1") / "identity" / "lock"
        return path.read_bytes() if path.exists() else b""

    try:
        boot_hosts(paths, config)
        dev.until_gateways_answer()
        key = key_in(docker(api, "swarm", "init", "--autolock", "--advertise-addr", address_of("m1")).stdout)
        assert status(key) == 409
        shown(api, "swarm", "update", "--task-history-limit", "3")
        assert json.loads(ask(api, "/swarm")[1])["Spec"]["EncryptionConfig"] == {"AutoLockManagers": True}
        assert (
            "keeps all settings" in docker(api, "swarm", "init", "--force-new-cluster", "--autolock").stderr
        )
        assert ask(paths.run("m1") / "docker-read-only" / "docker.sock", "/swarm/unlockkey")[0].status == 403

        assert restart(dev, "m1")
        dev.until("the gateway", lambda: state() == "locked")
        assert shown(api, "info", "--format", "{{.Swarm.LocalNodeState}}") == ["locked"]
        assert [ask(api, path)[0].status for path in ("/nodes", "/swarm", "/swarm/unlockkey")] == [503] * 3
        assert "needs to be unlocked" in docker(api, "service", "ls").stderr
        assert "--force" in docker(api, "swarm", "leave").stderr
        assert (status("hunter2"), status(new_unlock_key())) == (400, 401)
        shown(api, "swarm", "unlock", stdin=f"{key}\r\n")
        assert shown(api, "swarm", "unlock-key", "-q") == [key]

        before = lock()
        (rotated,) = shown(api, "swarm", "unlock-key", "--rotate", "-q")
        dev.until("the new key", lambda: lock() != before)
        (token,) = shown(api, "swarm", "join-token", "-q", "manager")
        shown(other, "swarm", "join", "--token", token, address_of("m1"))
        assert restart(dev, "w1")
        assert files_with(dev, "w1", *KEYS) == []
        assert not unlock(dev, "w1", rotated)

        dev.until(
            "autolock to be off", lambda: not docker(api, "swarm", "update", "--autolock=false").returncode
        )
        dev.until("no lock", lambda: not lock())
        assert "no unlock key is set" in docker(api, "swarm", "unlock-key").stderr
        assert key_in(docker(api, "swarm", "update", "--autolock").stdout) != rotated
        dev.until("a lock", lock)
        assert restart(dev, "m1")
        dev.until("the gateway", lambda: state() == "locked")
        shown(api, "swarm", "leave", "--force")
        assert state() == "inactive"
    finally:
        remove_cluster(paths)

"""Bad releases of an application with a migration, and the ways back, with real containers."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.monitoring.dashboard import Dashboard

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

STACK = """
name: shop
x-app: &app
  image: ${IMAGE}
  environment: [RELEASE]
  secrets: [key]
  stop_grace_period: 1s
  depends_on: {migrate: {condition: service_completed_successfully}}
  deploy: {update_config: {monitor: 3s, failure_action: rollback}, rollback_config: {monitor: 100ms}}
services:
  web: {<<: *app, entrypoint: [sh, -c, "test $${RELEASE%-too} != crashes && exec sleep 999"]}
  worker: {<<: *app, entrypoint: [sh, -c, "exec sleep 999"]}
  migrate:
    image: ${IMAGE}
    environment: [RELEASE]
    entrypoint: [sh, -c, "test $$RELEASE != unmigrated"]
    deploy: {restart_policy: {condition: none}}
secrets:
  key: {file: ./key}
"""


WITH_EXPORTER = """
services:
  worker:
    image: %s
    entrypoint: [sh, -c, "echo %d >/release; exec sleep 999"]
    stop_grace_period: 100ms
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
"""
EXPORTER = "  exporter: {image: %s, entrypoint: ['false'], deploy: {restart_policy: {condition: none}}}"


GATED = """
services:
  web:
    image: %s
    entrypoint: [sh, -c, "%s; exec sleep 999"]
    healthcheck: {test: [CMD, ls, /up], interval: 200ms, start_period: 5m, start_interval: 200ms}
    stop_grace_period: 100ms
    deploy: {update_config: {monitor: 100ms}, rollback_config: {monitor: 100ms}}
"""


def test_a_deploy_that_is_overtaken_fails_and_one_that_is_killed_is_still_rolled_back(
    dev: DevCluster, tmp_path: Path
) -> None:
    def outcomes() -> list[str]:
        return [each["outcome"] for each in json.loads(dev.covey("stack", "history", "-f", "json", "race"))]

    def deploy(name: str, script: str) -> tuple[str, ...]:
        (file := tmp_path / f"{name}.yml").write_text(GATED % (dev.tools, script))
        return "stack", "deploy", "-c", str(file), "race"

    def begin(*words: str) -> subprocess.Popen[str]:
        count, env = len(outcomes()), os.environ | {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
        command = [str(Path(sys.executable).with_name("covey")), *words]
        process = subprocess.Popen(
            command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        dev.until("its release", lambda: len(outcomes()) > count)
        return process

    dev.covey(*deploy("first", "touch /up"))
    with begin(*deploy("mine", "true")) as mine:
        dev.covey(*deploy("theirs", "touch /up /theirs"))
        said = mine.communicate(timeout=120)[0]
    assert (mine.returncode, "complete" in said) == (1, False), said
    assert "Release 2 of stack race was replaced by release 3" in said

    crashing = "sleep 3; exit 3"
    with begin(*deploy("crashing", crashing), "--rollback-on-failure") as careful:
        careful.send_signal(signal.SIGKILL)
    dev.until("the rollback", lambda: outcomes()[:2] == ["succeeded", "failed"])
    assert "theirs" in dev.covey("exec", "race_web", "ls", "/")
    dev.covey("stack", "rm", "race")


def test_a_broken_service_fails_only_its_own_release(
    dev: DevCluster, dashboard: Dashboard, tmp_path: Path
) -> None:
    def outcomes() -> list[str]:
        return [each["outcome"] for each in json.loads(dev.covey("stack", "history", "-f", "json", "kept"))]

    def release() -> str:
        dev.until("its file", lambda: dev.covey("exec", "kept_worker", "ls", "/").count("release"))
        return dev.covey("exec", "kept_worker", "cat", "/release").strip()

    for number in (1, 2, 3, 4):
        (file := tmp_path / "kept.yml").write_text(
            WITH_EXPORTER % (dev.tools, number) + (EXPORTER % dev.tools if number > 1 else "")
        )
        dev.covey("stack", "deploy", "--detach", "-c", str(file), "kept")
        dev.until("its outcome", lambda: outcomes()[0] != "in-progress")
    assert outcomes() == ["succeeded", "succeeded", "failed", "succeeded"]
    said = dev.covey("stack", "rollback", "kept")
    assert said.startswith("Target: release 3 of stack kept")
    assert release() == "3"
    dev.covey("stack", "rollback", "--to", "1", "kept")
    assert release() == "1"
    print(said, history := dev.covey("stack", "history", "kept"), sep="")
    for text in ("task kept_exporter.1 failed", "rollback to release 1"):
        assert text in history
        dev.until(text, lambda text=text: text in dashboard.request("stacks/kept")[1])
    dev.covey("stack", "rm", "kept")


@pytest.mark.campaign
@pytest.mark.parametrize("deploy", ["stack deploy -c {}", "compose -f {} up -d"])
def test_the_release_that_last_served_comes_back(dev: DevCluster, tmp_path: Path, deploy: str) -> None:
    (file := tmp_path / "compose.yaml").write_text(STACK)

    def covey(words: str, release: str = "", code: int = 0) -> str:
        (tmp_path / "key").write_text(release)
        values = {"COVEY_HOST": f"unix://{dev.paths.socket('m1')}", "IMAGE": dev.tools, "RELEASE": release}
        done = warm_covey.run(words.format(file).split(), os.environ | values, 180)
        print(f"$ covey {words}\n{done.stdout}{done.stderr}")
        assert done.returncode == code
        return done.stdout + done.stderr

    def releases() -> list[str]:
        return [
            dev.covey("exec", f"shop_{name}", "cat", "/run/secrets/key").strip() for name in ("web", "worker")
        ]

    covey(deploy, "good")
    assert "different releases" not in covey(deploy, "unmigrated", code=1)
    covey("stack rollback shop")
    assert "shop_migrate" in covey(deploy, "unmigrated", code=1)
    assert releases() == ["good", "good"]
    for release in ("crashes-too", "crashes"):
        back = "stack rollback shop" if deploy.startswith("stack") else "compose -p shop rollback"
        assert f"`covey {back}`" in covey(deploy, release, code=1)
    if deploy.startswith("stack"):
        said = covey(f"{deploy} --rollback-on-failure", "crashes-too", code=1)
        assert "on an earlier failed deploy: shop_worker" in said
    assert "2 not rolled out" in covey("service history shop_web")
    assert "roll back service shop_worker" in covey("stack rollback --plan shop")
    dev.until_ready("shop_worker")  # the deploy has ended at the failure of web
    assert releases() == ["good", "crashes"]
    said = covey("stack rollback --accept-risk shop")  # it undoes more than two deploys
    assert "Skipped shop_migrate" in said
    assert "goes back to version 1 of secret shop_key" in said
    assert "No changes" in covey("stack rollback shop")
    assert releases() == ["good", "good"]
    covey("stack rm --take-over shop")

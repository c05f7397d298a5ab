"""Tests `covey stack` with a real control API and simulated agents."""

import json
import subprocess
import sys
from collections.abc import Awaitable, Iterator, Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from msgspec.structs import replace

from cli.app import print_warnings, run_command
from covey import limits
from covey.model.objects import Cluster, FollowUp, Release
from covey.model.states import ReleaseOutcome
from manager.store.draft import Draft
from tests.support.commands.cli_command import covey, listed
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix
from tests.support.waiting import TIMEOUT_S, wait_until

STACK = """
name: shop
services:
  web: {image: "registry.example/web:1", ports: ["8080:80"], deploy: {replicas: 2}}
  db: {image: "registry.example/db:1", links: [web]}
"""
EXTERNAL = """
services:
  web: {image: web, networks: [front], secrets: [key]}
networks: {front: {external: true}}
secrets: {key: {external: true}, unused: {external: true}}
"""


@pytest.fixture
def fake_cluster() -> Iterator[FakeCluster]:
    with TemporaryDirectory(prefix=f"{prefix()}-stack-") as folder, FakeCluster(Path(folder)) as made:
        yield made


def test_a_stack_from_its_file_to_its_end(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    file = str(tmp_path / "stack.yml")
    (tmp_path / "stack.yml").write_text(STACK)
    made, warnings = covey(fake_cluster, "stack", "deploy", "-c", file)
    assert "Created service shop_web" in made
    assert "Stack shop is complete." in made
    assert warnings.count("services.db.links") == 1
    assert listed(fake_cluster, "stack", "ls") == [{"name": "shop", "services": 2}]
    names = covey(fake_cluster, "stack", "services", "shop", "--format", "{{.Name}} {{.Replicas}}")[0]
    assert names.splitlines() == ["shop_db 1/1", "shop_web 2/2"]
    assert covey(fake_cluster, "stack", "ps", "-q", "shop")[0].count("\n") == 3

    fake_cluster.silent_registries.add("registry.example")
    again, warnings = covey(fake_cluster, "stack", "deploy", "-c", file, "--detach")
    assert "No changes" in again, "what the tags stood for is still known"
    assert "registry.example does not answer" in warnings
    assert (
        "does not answer"
        not in covey(fake_cluster, "stack", "diff", "-c", file, "--resolve-image=changed")[1]
    )

    removed = covey(fake_cluster, "stack", "rm", "shop", "nosuch")
    assert removed[0].splitlines()[-1] == "Removing network shop_default"
    assert "no stack is called 'nosuch'" in removed[1]
    assert "there is no stack 'shop'" in covey(fake_cluster, "stack", "ps", "shop", code=1)[1]


def test_what_cannot_be_deployed_is_named_whole(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    file = str(tmp_path / "stack.yml")
    (tmp_path / "stack.yml").write_text(EXTERNAL)
    missing = covey(fake_cluster, "stack", "deploy", "-c", file, "shop", code=1)[1]
    assert "network front is external and does not exist; create it: covey network create front\n" in missing
    assert "create it: covey secret create key FILE" in missing
    assert "unused" not in missing
    assert "the stack has no name" in covey(fake_cluster, "stack", "diff", "-c", file, code=2)[1]
    assert "nosuch.yml does not exist" in covey(None, "stack", "config", "-c", "nosuch.yml", code=1)[1]
    assert (
        "cannot be combined"
        in covey(fake_cluster, "stack", "deploy", "-c", file, "-d", "--rollback-on-failure", "shop", code=2)[
            1
        ]
    )
    assert listed(fake_cluster, "service", "ls") == []


def container_of(cluster: FakeCluster) -> dict[str, Any]:
    (service,) = listed(cluster, "service", "ls")
    return dict(service["spec"]["task"]["container"])


def test_tag_and_digest_agree_after_an_update_by_hand(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    one, two, pinned = (f"sha256:{digit * 64}" for digit in "123")
    fake_cluster.digests = {"1": one, "2": two}

    def deployed(image: str, resolve: str) -> tuple[str, str]:
        file = tmp_path / "stack.yml"
        file.write_text(f"services: {{web: {{image: '{image}'}}}}")
        covey(fake_cluster, "stack", "deploy", "-d", "-c", str(file), f"--resolve-image={resolve}", "shop")
        container = container_of(fake_cluster)
        return container["image"], container["image_digest"]

    assert deployed("web:1", "always") == ("web:1", one)
    for resolve, digest in (("changed", one), ("never", "")):
        covey(fake_cluster, "service", "update", "-d", "--image", "web:2", "shop_web")
        assert deployed("web:1", resolve) == ("web:1", digest)
    assert deployed(f"web:1@{pinned}", "always") == ("web:1", pinned)


def test_updates_take_no_short_beginning_of_an_id(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("x")
    secret = covey(fake_cluster, "secret", "create", "key", str(tmp_path / "key"))[0]
    network = covey(fake_cluster, "network", "create", "front")[0]
    covey(fake_cluster, "service", "create", "-d", "--name=web", "--network=front", "--secret=key", "web")
    update = ("service", "update", "-d", "web")
    for flag in ("--network-add", "--network-rm"):
        assert "at least 12 characters" in covey(fake_cluster, *update, flag, network[:11], code=1)[1]
    assert "not found" in covey(fake_cluster, *update, "--secret-rm", secret[:11])[1]
    assert not covey(fake_cluster, *update, "--network-rm", network[:12], "--secret-rm", secret[:12])[1]
    assert not container_of(fake_cluster)["secrets"]


@pytest.mark.parametrize("action", ["pause", "rollback"])
def test_a_bad_image_fails_every_deploy(fake_cluster: FakeCluster, tmp_path: Path, action: str) -> None:
    def deploy(image: str, code: int) -> str:
        file = tmp_path / "stack.yml"
        rules = (
            f"update_config: {{monitor: 50ms, failure_action: {action}}}, rollback_config: {{monitor: 50ms}}"
        )
        file.write_text(f"services: {{web: {{image: {image}, deploy: {{{rules}}}}}}}")
        return "".join(covey(fake_cluster, "stack", "deploy", "-c", str(file), "shop", code=code))

    deploy("web", 0)
    for _ in range(3):
        assert "it is broken" in deploy("broken", 1)
    if action == "pause":
        assert "stays paused" in covey(fake_cluster, "service", "scale", "shop_web=2")[1]
        resume = ("service", "update", "--label-add=a=b", "shop_web")
        assert "the update is paused" in covey(fake_cluster, *resume, code=1)[1]
    assert "Stack shop is complete" in deploy("web", 0)


def test_moved_ports_return_if_the_stack_does_not_run(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    file = tmp_path / "stack.yml"
    rules = (
        "update_config: {monitor: 50ms}, rollback_config: {monitor: 50ms}, restart_policy: {condition: none}"
    )

    def deploy(*options: str, code: int = 0, **services: tuple[str, int]) -> dict[str, int]:
        lines = [
            f"  {name}: {{image: {image}, ports: ['{port}:80'], deploy: {{{rules}}}}}"
            for name, (image, port) in services.items()
        ]
        file.write_text("\n".join(["services:", *lines]))
        covey(fake_cluster, "stack", "deploy", "-c", str(file), *options, "shop", code=code)
        found = listed(fake_cluster, "service", "ls")
        return {each["name"]: each["spec"]["endpoint"]["ports"][0]["published_port"] for each in found}

    before = deploy(a=("web", 80), b=("web", 81), old=("web", 82))
    swapped = {"a": ("web", 81), "b": ("web", 80)}
    careful = ("--prune", "--rollback-on-failure")
    assert deploy("--prune", "--plan", code=0, **swapped, new=("web", 82)) == before
    assert deploy(*careful, code=1, **swapped, new=("broken", 82)) == before
    assert deploy(*careful, code=0, **swapped, new=("web", 82)) == {
        "shop_a": 81,
        "shop_b": 80,
        "shop_new": 82,
    }


@pytest.mark.parametrize("limit", ["", "x-update-max-errors: 5%"])
def test_a_renamed_service_takes_over_its_route_before_the_old_one_is_pruned(
    fake_cluster: FakeCluster, tmp_path: Path, limit: str
) -> None:
    def deploy(name: str, image: str, more: str = "", code: int = 0) -> dict[str, tuple[int, bool]]:
        rules = "deploy: {restart_policy: {condition: none}, rollback_config: {monitor: 50ms}}"
        text = f"services: {{{name}: {{image: {image}, x-route: 'http://a.example=80', {rules}, {more}}}}}"
        (file := tmp_path / "s.yml").write_text(text)
        covey(
            fake_cluster,
            "stack",
            "deploy",
            "-c",
            str(file),
            "--prune",
            "--rollback-on-failure",
            "s",
            code=code,
        )
        specs = (each["spec"] for each in listed(fake_cluster, "service", "ls"))
        return {e["name"]: (len(e["endpoint"]["routes"]), bool(e.get("error_limit"))) for e in specs}

    assert (before := deploy("old", "web", limit)) == {"s_old": (1, bool(limit))}
    assert deploy("new", "broken", code=1) == before
    assert deploy("new", "web") == {"s_new": (1, False)}


def test_a_stack_is_rolled_back(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    file = tmp_path / "stack.yml"
    quick = STACK.replace("replicas: 2", "rollback_config: {monitor: 1ms}")
    for text in (quick, quick.replace("web:1", "web:2")):
        file.write_text(text)
        covey(fake_cluster, "stack", "deploy", "-d", "-c", str(file))
    plan = covey(fake_cluster, "stack", "rollback", "--plan", "shop")[0]
    assert "roll back service shop_web\n" in plan
    assert "shop_db" not in plan
    done = covey(fake_cluster, "stack", "rollback", "shop")[0]
    assert ("Rolling back service shop_web\n" in done, "revision" in plan + done) == (True, False)
    assert "web:2" not in covey(fake_cluster, "stack", "services", "shop")[0]
    assert "No changes" in covey(fake_cluster, "stack", "rollback", "-d", "shop")[0]


def _refuse_risks(draft: Draft) -> None:
    (cluster,) = draft.all(Cluster)
    draft.put(replace(cluster, spec=replace(cluster.spec, refuse_risky_changes=True)))


def test_releases_are_listed_and_a_changed_image_is_a_risk(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    fake_cluster.change(_refuse_risks)
    fake_cluster.digests = {tag: "sha256:" + tag * 64 for tag in "123"}
    assert "there is no stack 's'" in covey(fake_cluster, "stack", "history", "s", code=1)[1]
    for tag in "12":
        (file := tmp_path / "s.yml").write_text(
            f"services: {{a: {{image: 'a:{tag}'}}, b: {{image: 'b:{tag}'}}}}"
        )
        covey(fake_cluster, "stack", "deploy", "-d", "-c", str(file), "s")
    covey(fake_cluster, "service", "update", "-d", "--image", "a:3", "s_a")

    def history() -> list[tuple[int | None, str, list[str]]]:
        found = json.loads(covey(fake_cluster, "stack", "history", "--format", "json", "s")[0])
        return [(each["release"], each["kind"], [one["image"] for one in each["services"]]) for each in found]

    before = [(None, "image-change", ["a:3"]), (2, "deploy", ["a:2", "b:2"]), (1, "deploy", ["a:1", "b:1"])]
    assert "has no release 7" in covey(fake_cluster, "stack", "rollback", "--to", "7", "s", code=1)[1]
    assert "needs --accept-risk" in covey(fake_cluster, "stack", "rollback", "--plan", "s")[1]
    out, err = covey(fake_cluster, "stack", "rollback", "-d", "s", code=1)
    assert out.startswith("Target: release 1 of stack s (")
    assert "service s_a got the image a:3 after the last deploy" in err
    assert history() == before
    assert "got the image a:3" in covey(fake_cluster, "stack", "rollback", "-d", "--accept-risk", "s")[1]
    assert history() == [(3, "rollback", ["a:3", "b:1"]), *before]
    assert "rollback to release 1" in covey(fake_cluster, "stack", "history", "s")[0]
    to = ("stack", "rollback", "-d", "--to", "1", "s")
    assert "undoes that too" in covey(fake_cluster, *to, code=1)[1]
    covey(fake_cluster, *to, "--accept-risk")
    assert history()[0] == (4, "rollback", ["a:1", "b:1"])
    covey(fake_cluster, "service", "update", "-d", "--env-add", "A=1", "s_b")
    assert covey(fake_cluster, *to, code=1)[1].splitlines()[-1] == "Skipped, so not as in release 1: s_b"


def test_a_project_has_the_history_and_the_rollback_of_its_stack(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    for tag in "12":
        (file := tmp_path / "s.yml").write_text(f"services: {{a: {{image: 'a:{tag}'}}}}")
        covey(fake_cluster, "stack", "deploy", "-d", "-c", str(file), "s")
    compose = ("compose", "-f", str(file), "-p", "s")
    assert "--take-over" in covey(fake_cluster, *compose, "rollback", "-d", code=1)[1]
    covey(fake_cluster, *compose, "rollback", "-d", "--take-over", "--to", "1")
    newest = json.loads(covey(fake_cluster, *compose, "history", "--format", "json")[0])[0]
    assert (newest["kind"], newest["services"][0]["image"]) == ("rollback", "a:1")


def test_a_rollback_of_three_deploys_is_refused_and_names_the_way(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    def fail_all_but_the_first(draft: Draft) -> None:
        for each in draft.all(Release):
            outcome = ReleaseOutcome.FAILED if each.number > 1 else ReleaseOutcome.SUCCEEDED
            draft.put(replace(each, outcome=outcome))

    fake_cluster.change(_refuse_risks)
    for number in "1234":
        (file := tmp_path / "s.yml").write_text(
            f"services: {{a: {{image: a, deploy: {{labels: {{n: '{number}'}}}}}}}}"
        )
        covey(fake_cluster, "stack", "deploy", "-d", "-c", str(file), "s")
    fake_cluster.change(fail_all_but_the_first)
    out, err = covey(fake_cluster, "stack", "rollback", "-d", "s", code=1)
    assert "This undoes releases 2 to 4." in out
    assert "`covey stack rollback --to RELEASE s`" in err
    assert "back service s_a" in covey(fake_cluster, "stack", "rollback", "-d", "--to", "1", "s")[0]


def test_each_rollback_says_that_a_sidecar_leaves_its_owner(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    file, leaves = tmp_path / "stack.yml", "s_dl leaves the network of s_vpn"

    def deploy(keys: str) -> str:
        file.write_text(f"services: {{vpn: {{image: vpn}}, dl: {{image: dl, {keys}}}}}")
        return covey(fake_cluster, "stack", "deploy", "-d", "-c", str(file), "s")[1]

    deploy("")
    for command in (("stack", "rollback", "s"), ("service", "rollback", "--to", "1", "s_dl")):
        deploy("network_mode: 'service:vpn'")
        for flag in ("--plan", "-d"):
            assert "".join(covey(fake_cluster, *command, flag)).count(leaves) == 1


def test_a_mistake_in_an_anchor_is_reported_once(tmp_path: Path) -> None:
    (file := tmp_path / "stack.yml").write_text(
        "x-app: &app {image: a, restrat: always}\nservices: {a: *app, b: {<<: *app}, c: {image: a, restrat: always}}"
    )
    said = covey(None, "stack", "config", "-c", str(file), code=1)[1]
    assert (said.count("stack.yml:1:"), said.count("stack.yml:2:")) == (1, 1)


@pytest.mark.parametrize(
    ("deploy", "plan"), [("stack deploy -d -c {} s", "--plan"), ("compose -f {} -p s up -d", "--dry-run")]
)
def test_a_deploy_and_its_plan_warn_of_what_they_undo(
    fake_cluster: FakeCluster,
    tmp_path: Path,
    deploy: str,
    plan: str,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    releases_at_warning = list[int]()

    def warn(texts: Sequence[str]) -> None:
        if any("which was" in each for each in texts):
            fake_cluster.change(lambda draft: releases_at_warning.append(len(list(draft.all(Release)))))
        print_warnings(texts)

    monkeypatch.setattr("cli.deploy.deployment.print_warnings", warn)

    def said(digit: str, *flags: str) -> str:
        (file := tmp_path / "s.yml").write_text(
            f"services: {{a: {{image: 'a:main@sha256:{digit * 64}', secrets: [key]}}}}\n"
            "secrets: {key: {file: key}}"
        )
        return covey(fake_cluster, *deploy.format(file).split(), *flags)[1]

    (tmp_path / "key").write_text("old")
    (tmp_path / "new").write_text("new")
    assert "rolled back" not in said("1") + said("2")
    covey(fake_cluster, "stack", "rollback", "-d", "s")
    covey(fake_cluster, "secret", "update", "-d", "s_key", str(tmp_path / "new"))
    planned = said("2", plan)
    assert run_command(["--host", fake_cluster.host, *deploy.format(tmp_path / "s.yml").split()]) == 0
    for text in (planned, capsys.readouterr().err):
        assert text.count("which was rolled back after release 2") == 1
        assert "secret s_key stays at version 2" in text
    assert "which was" not in said("2")
    assert releases_at_warning == [3]
    assert len(json.loads(covey(fake_cluster, "stack", "history", "--format", "json", "s")[0])) == 4


def test_a_failed_deploy_advises_the_rollback_of_the_stack_once(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    def deploy(image: str, code: int) -> str:
        service = f"{{image: {image}, deploy: {{update_config: {{monitor: 50ms}}}}}}"
        (file := tmp_path / "s.yml").write_text(f"services: {{a: {service}, b: {service}}}")
        return "".join(covey(fake_cluster, "stack", "deploy", "-c", str(file), "s", code=code))

    deploy("web", 0)
    said = deploy("broken", 1)
    assert said.count("`covey stack rollback s`") == 1, said
    assert not any(each in said for each in ("continues it", "service rollback", "revision")), said
    again = ("stack", "deploy", "--rollback-on-failure", "-c", str(tmp_path / "s.yml"), "s")
    assert "Nothing was rolled back: --rollback-on-failure" in covey(fake_cluster, *again, code=1)[1]


def _two_services(folder: Path, image: str, monitor: str) -> tuple[str, ...]:
    service = f"{{image: {image}, deploy: {{replicas: 2, update_config: {{monitor: {monitor}}}}}}}"
    (file := folder / f"{image}.yml").write_text(f"services: {{a: {service}, b: {service}}}")
    return "stack", "deploy", "-c", str(file), "s"


@pytest.mark.parametrize("by_hand", [False, True])
def test_an_overtaken_deploy_does_not_advise_to_undo_the_other_change(
    fake_cluster: FakeCluster, tmp_path: Path, by_hand: bool
) -> None:
    covey(fake_cluster, *_two_services(tmp_path, "first", "50ms"))
    words = [
        sys.executable,
        "-m",
        "cli",
        "--host",
        fake_cluster.host,
        *_two_services(tmp_path, "mine", "1h"),
    ]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as mine:
        try:
            wait_until("its release", lambda: len(listed(fake_cluster, "stack", "history", "s")) == 2)
            update = ("service", "update", "--image", "theirs", "s_a")
            covey(fake_cluster, *(update if by_hand else _two_services(tmp_path, "theirs", "1h")), "-d")
            said = mine.communicate(timeout=TIMEOUT_S)[0]
        finally:
            mine.kill()
    assert (mine.returncode, "was replaced by" in said, "rollback" in said) == (1, True, False), said


def test_a_repeated_deploy_advises_no_rollback_that_the_leader_will_make(
    fake_cluster: FakeCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def as_if_killed(draft: Draft) -> None:
        last = max(draft.all(Release), key=lambda each: each.number)
        draft.put(replace(last, follow_up=FollowUp()))

    monkeypatch.setattr(limits, "release_rollback_delay_ms", 3_600_000)
    covey(fake_cluster, *_two_services(tmp_path, "first", "50ms"))
    covey(fake_cluster, *(broken := _two_services(tmp_path, "broken", "50ms")), code=1)
    fake_cluster.change(as_if_killed)
    said = covey(fake_cluster, *broken, "--rollback-on-failure", code=1)[1]
    assert ("the leader rolls it back" in said, "covey stack rollback" in said) == (True, False), said


def test_a_project_is_advised_its_own_rollback(fake_cluster: FakeCluster, tmp_path: Path) -> None:
    def up(image: str, code: int) -> str:
        service = f"{{image: {image}, deploy: {{update_config: {{monitor: 50ms}}}}}}"
        (file := tmp_path / "s.yml").write_text(f"services: {{a: {service}}}")
        return covey(fake_cluster, "compose", "-f", str(file), "-p", "s", "up", "-d", code=code)[1]

    up("web", 0)
    back = ("compose", "-p", "s", "rollback", "-d")
    assert covey(fake_cluster, *back, code=1)[1].endswith("Skipped, so nothing is rolled back: s_a\n")
    assert "`covey compose -p s rollback`" in up("broken", 1)
    assert "Rolling back service s_a" in covey(fake_cluster, *back)[0]


def test_compose_up_reports_the_stored_outcome_among_its_logs(
    fake_cluster: FakeCluster,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    """All tasks run, so only the history knows of the failure."""

    def fail(draft: Draft) -> None:
        (release,) = draft.all(Release)
        draft.put(replace(release, outcome=ReleaseOutcome.FAILED, reason="too many errors"))

    async def without_logs(_logs: object, _wanted: object, work: Awaitable[bool]) -> bool:
        fake_cluster.change(fail)
        return await work

    monkeypatch.setattr("cli.commands.compose.up.StackLogs.follow_during", without_logs)
    monkeypatch.setattr("cli.projects.up._have_ended", lambda *_: True)
    (file := tmp_path / "s.yml").write_text("services: {a: {image: a}}")
    assert run_command(["--host", fake_cluster.host, "compose", "-f", str(file), "-p", "s", "up"]) == 1
    said = capsys.readouterr().err
    assert ("Release 1 of stack s has failed: too many errors" in said, "complete" in said) == (True, False)


def test_all_services_of_a_project_have_the_label_that_stored_ones_have(
    fake_cluster: FakeCluster, tmp_path: Path
) -> None:
    """If `up` took it from them, it would run their jobs again."""
    (file := tmp_path / "s.yml").write_text(
        "services: {a: {image: a}, b: {image: a, deploy: {mode: replicated-job}}}"
    )
    covey(fake_cluster, "compose", "-f", str(file), "-p", "s", "up", "-d")
    assert [
        each["spec"]["labels"]["covey.compose.rules"] for each in listed(fake_cluster, "service", "ls")
    ] == ["2", "2"]

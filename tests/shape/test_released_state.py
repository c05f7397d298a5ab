"""What a release stored opens whole: the files in tests/compat/stored, by the present code.

`contents.json` beside them is what the release itself read in them; tests/compat/make.py makes such a folder.
"""

import asyncio
import json
import shutil
from pathlib import Path

import pytest

from covey.feature_level import KINDS_SINCE
from covey.model.states import ClientRole, ReleaseKind, UnhealthyAction
from tests.compat import reading
from tests.compat.reading import RELEASES, STORED, differences


@pytest.mark.parametrize("release", RELEASES)
def test_a_released_node_opens_whole(release: str, tmp_path: Path) -> None:
    copy = shutil.copytree(STORED / release, tmp_path / "stored")
    found = json.loads(json.dumps(asyncio.run(reading.everything(copy))))
    expected = json.loads((STORED / release / "contents.json").read_text())
    assert not list(differences(expected, found, "")), "what was stored reads otherwise now: keep its form"


def test_contents_are_what_was_asked_for() -> None:
    """The expectation itself says what people stored, or it would prove nothing."""
    objects = json.loads((STORED / "ae3156d" / "contents.json").read_text())["objects"]
    services = {each["name"]: each for each in objects["Service"].values()}
    assert sorted(services) == ["each", "note", "once", "resting", "web"]
    assert services["resting"]["stopped"]
    history = [
        each["spec"] for each in objects["Revision"].values() if each["service_id"] == services["web"]["id"]
    ]
    assert {spec["task"]["container"]["image"][-5:] for spec in history} == {"web:1", "web:2"}
    assert {spec["labels"]["beschreibung"] for spec in history} == {"Größe 東京 ✓"}
    assert {each["spec"]["name"] for each in objects["Network"].values()} == {
        "ingress",
        "shop",
        "both",
        "vault",
    }


def test_the_second_release_stored_secrets_and_a_stack() -> None:
    objects = json.loads((STORED / "e8c6c04" / "contents.json").read_text())["objects"]
    assert {each["spec"]["name"] for each in objects["StoredFile"].values()} == {
        "password",
        "greeting",
        "blog_token",
    }
    assert {"blog_front", "reader"} < {each["name"] for each in objects["Service"].values()}


def test_the_log_of_the_second_release_has_tasks_as_columns_after_its_snapshot(tmp_path: Path) -> None:
    """Nothing writes that format any more, so this log is what proves its decoder."""
    state = shutil.copytree(STORED / "e8c6c04" / "state", tmp_path / "state")
    assert set(asyncio.run(reading.entry_formats(state))) == {1, 2}


def test_the_third_release_stored_what_its_level_brought() -> None:
    objects = json.loads((STORED / "8469a1e3" / "contents.json").read_text())["objects"]
    assert objects.keys() > {kind.__name__ for kind, level in KINDS_SINCE.items() if level <= 3}
    services = {each["name"]: each for each in objects["Service"].values()}
    specs = {name: objects["Revision"][each["revision_id"]]["spec"] for name, each in services.items()}
    assert [each["host"] for each in specs["routed"]["endpoint"]["routes"]] == [
        "shop.localhost",
        "plain.localhost",
    ]
    assert "BEGIN CERTIFICATE" in objects["RouteCertificate"]["shop.localhost"]["served"]["chain_pem"]
    assert specs["loaded"]["task"]["container"]["image_from_cluster"]
    assert specs["db"]["task"]["container"]["devices"] == [{"source": "/dev/null", "target": "/dev/nothing"}]
    claims = [claim for each in objects["VolumeLocation"].values() for claim in each.get("claims", ())]
    assert {claim["service"] for claim in claims} == {"blog_front", "db"}
    assert [run["number"] for run in services["nightly"]["schedule"]["runs"]] == [1]
    assert services["tried"]["trial"]["ready"]
    assert specs["elastic"]["autoscale"] == {"max_replicas": 3, "connections": 100}
    assert "one_off" in specs["greeted"]
    (cluster,) = objects["Cluster"].values()
    assert cluster["feature_level"] == 3
    assert cluster["root_rotation"]["step"]
    assert [each["role"] for each in cluster["client_certificates"]] == [ClientRole.VIEWER]


def test_the_fourth_release_stored_what_its_level_brought() -> None:
    objects = json.loads((STORED / "2484bc41" / "contents.json").read_text())["objects"]
    assert objects.keys() >= {kind.__name__ for kind, level in KINDS_SINCE.items() if level <= 4}
    specs = {
        each["name"]: objects["Revision"][each["revision_id"]]["spec"] for each in objects["Service"].values()
    }
    assert specs["guarded"]["endpoint"] == {
        "routes": [{"host": "staff.localhost", "sticky_cookie": "covey_task", "hsts_ns": 720 * 3600 * 10**9}],
        "allow_from": ["192.0.2.0/24"],
        "route_login": "staff",
    }
    assert [each["env"] for each in specs["guarded"]["task"]["container"]["secrets"]] == ["PASSWORD"]
    assert specs["limited"]["time_limit_ns"] == 3600 * 10**9
    assert specs["db"]["backup"] == {"cron": "@yearly", "keep": {"last": 2}}
    (series,) = objects["BackupSeries"].values()
    assert (series["source"]["volume"], series["finished"]) == ("rows", 1)
    assert series["good_id"]
    assert [each["error"] for each in objects["NotificationReceiver"].values()] == [
        "its host refuses the connection"
    ]
    assert sum(each["spec"].get("routes_denied", False) for each in objects["Node"].values()) == 1
    (cluster,) = objects["Cluster"].values()
    assert (cluster["feature_level"], cluster["spec"]["notify_secret"]) == (4, "alerts")
    assert cluster["spec"]["closed_ingress"]
    assert cluster["backups"]


def test_the_fifth_release_stored_what_its_level_brought() -> None:
    contents = json.loads((STORED / "02c5448b" / "contents.json").read_text())
    objects = contents["objects"]
    services = {each["name"]: each for each in objects["Service"].values()}
    specs = {name: objects["Revision"][each["revision_id"]]["spec"] for name, each in services.items()}
    assert [each["ipv4_address"] for each in specs["fixed"]["task"]["networks"]] == ["10.55.0.10"]
    assert specs["sidecar"]["task"]["network_of"]
    assert any("owner_id" in each for each in objects["Task"].values())
    assert [each["protocol"] for each in specs["grpc"]["endpoint"]["routes"]] == ["h2c"]
    assert specs["dumped"]["backup_database"] == "postgres"
    assert specs["dumped"]["backup"]["no_shrink_guard"]
    assert services["noted"]["id"] in contents["kept"]
    (cluster,) = objects["Cluster"].values()
    assert cluster["feature_level"] == 5
    assert "blog" in [each.get("stack") for each in cluster["client_certificates"]]


def test_the_sixth_release_stored_what_its_level_brought() -> None:
    contents = json.loads((STORED / "51fd0811" / "contents.json").read_text())
    objects = contents["objects"]
    services = {each["name"]: each for each in objects["Service"].values()}
    specs = {name: objects["Revision"][each["revision_id"]]["spec"] for name, each in services.items()}
    assert specs["member"]["task"]["unhealthy_action"] == UnhealthyAction.KEEP
    assert specs["cache"]["task"]["placement"]["volume_sharing"] == "separate"
    assert specs["weighed"]["task"]["resources"]["limits"] == {"cpu_shares": 512, "cpuset_cpus": "0"}
    assert services["blog_front"]["last_deploy"]["revision_before"]
    (member,) = (each for each in objects["VolumeLocation"].values() if each["name"] == "member-1")
    assert member["claims"][0]["addresses"]
    trashed = {each["note"]["name"]: each["files"] for each in contents["trash"].values()}
    assert trashed["trashed"] == ["note"]
    (cluster,) = objects["Cluster"].values()
    assert cluster["feature_level"] == 6


def test_the_seventh_release_stored_what_its_level_brought() -> None:
    contents = json.loads((STORED / "6f5ba217" / "contents.json").read_text())
    objects = contents["objects"]
    assert objects.keys() >= {kind.__name__ for kind, level in KINDS_SINCE.items() if level <= 7}
    services = {each["name"]: each for each in objects["Service"].values()}
    specs = {name: objects["Revision"][each["revision_id"]]["spec"] for name, each in services.items()}
    kinds = {each["number"]: each.get("kind", ReleaseKind.DEPLOY) for each in objects["Release"].values()}
    assert kinds == {1: ReleaseKind.DEPLOY, 2: ReleaseKind.DEPLOY, 3: ReleaseKind.ROLLBACK}
    assert specs["mirrored"]["standby_ns"] == 5 * 10**9
    assert specs["mirrored"]["task"]["placement"]["volume_sharing"] == "exclusive"
    (standby,) = (each["standby"] for each in objects["VolumeLocation"].values() if "standby" in each)
    held = contents["standbys"]["mirrored"]
    assert (held["record"]["source_node_id"], held["files"]) == (standby["source_node_id"], ["note"])
    assert "mirrored" in [each["note"]["name"] for each in contents["trash"].values()]
    assert specs["watched"]["error_limit"] == {"percent": 5.0}
    assert specs["watched"]["task"]["container"]["userns_mode"] == "private"
    assert [each["storage"]["volume"] for each in services["cache"]["left_files"]] == ["cache"]
    assert any("revoked" in each for each in objects["FileContent"].values())
    (cluster,) = objects["Cluster"].values()
    assert cluster["feature_level"] == 7
    assert cluster["spec"]["refuse_risky_changes"]
    assert cluster["spec"]["strict_confinement"]


def test_the_eighth_release_stored_what_its_level_brought() -> None:
    contents = json.loads((STORED / "b30155c0" / "contents.json").read_text())
    objects = contents["objects"]
    assert objects.keys() >= {kind.__name__ for kind, level in KINDS_SINCE.items() if level <= 8}
    services = {each["name"]: each for each in objects["Service"].values()}
    (switch,) = objects["SwitchRecord"].values()
    assert (switch["volumes"], switch["from_node_name"], switch["is_switched"]) == (["mirrored"], "w1", True)
    assert {each["name"] for each in objects["SpareCopy"].values()} == {"mirrored", "trashed"}
    assert [each["service"] for each in services["mirrored"]["rewind"]["dependents"]] == ["dependent"]
    assert services["dependent"]["restart_round"] == 1
    assert objects["Revision"][services["documents"]["revision_id"]]["spec"]["backup_database"] == "mongodb"
    assert any("image" in each["services"][0].get("changes", ()) for each in objects["Release"].values())
    assert "192.0.2.1" in [each["spec"].get("dns_address") for each in objects["Node"].values()]
    assert "web" in contents["usage"]
    (cluster,) = objects["Cluster"].values()
    assert cluster["feature_level"] == 8


def test_the_blobs_of_the_third_release_are_found(tmp_path: Path) -> None:
    (image,) = json.loads((STORED / "8469a1e3" / "contents.json").read_text())["objects"][
        "ClusterImage"
    ].values()
    parts = (image["manifest"], image["config"], *image["layers"])
    state = shutil.copytree(STORED / "8469a1e3" / "state", tmp_path / "state")
    assert reading.blobs(state) == {each["digest"]: each["size_bytes"] for each in parts}


@pytest.mark.parametrize("release", RELEASES)
def test_volumes_are_found(release: str) -> None:
    assert (reading.volume(STORED / release / "state", "data") / "note").read_text() == "grüß\n"


def test_a_difference_is_seen() -> None:
    expected = {"a": [{"b": 1}], "c": 2}
    assert not list(differences(expected, {"a": [{"b": 1, "new": 0}], "c": 2}, ""))
    assert list(differences(expected, {"a": [{"b": 3}]}, "")) == [".a[0].b was 1, is 3", ".c is gone"]

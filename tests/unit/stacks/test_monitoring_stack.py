"""The monitoring stack: what it asks of Prometheus exists, and its alerts fire and end."""

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from cli.compose import convert, load_stack, read_file
from covey.validation.validate import check_service
from tests.support.docker_api.recording_daemon import deploy

ROOT = Path(__file__).parents[3]
FOLDER = ROOT / "deploy" / "monitoring"
RULES = [
    rule for group in yaml.safe_load((FOLDER / "rules.yml").read_text())["groups"] for rule in group["rules"]
]
PANELS = json.loads((FOLDER / "grafana" / "cluster.json").read_text())["panels"]
QUERIES = [rule["expr"] for rule in RULES] + [target["expr"] for p in PANELS for target in p["targets"]]

DOCUMENTED = re.compile(r"^\| `(\w+)` \| (\w+) \| (.*?) \|", re.MULTILINE)
OF_PROMETHEUS = {"up": {"instance", "job"}, "ALERTS": {"alertname", "alertstate"}}
OF_EVERY_SAMPLE = {"process", "instance", "job"}
SELECTOR = re.compile(r"\b(?P<name>[a-zA-Z_][\w:]*)(?![\w:]*\s*\()(?:\{(?P<matchers>.*?)\})?")
GROUPING = re.compile(r"\b(?:by|on|without|ignoring|group_left|group_right)\s*\(.*?\)")
OPERATORS = {"and", "or", "unless", "bool", "offset"}


def known_metrics() -> dict[str, set[str]]:
    """The labels of every metric by its name, from the reference, which is generated."""
    known = {**OF_PROMETHEUS, **{rule["record"]: {"service"} for rule in RULES if "record" in rule}}
    for name, kind, labels in DOCUMENTED.findall((ROOT / "docs" / "reference" / "metrics.md").read_text()):
        own = OF_EVERY_SAMPLE | set(re.findall(r"`(\w+)`", labels))
        names = {f"{name}_bucket", f"{name}_sum", f"{name}_count"} if kind == "histogram" else {name}
        known |= dict.fromkeys(names, own)
    return known


def selectors(query: str) -> Iterator[tuple[str, set[str]]]:
    """Each metric of a query, with the labels that it is chosen by."""
    for found in SELECTOR.finditer(GROUPING.sub(" ", re.sub(r'"[^"]*"', '""', query))):
        if found["name"] not in OPERATORS:
            yield found["name"], set(re.findall(r"(\w+)\s*[=!]", found["matchers"] or ""))


@pytest.mark.parametrize("query", QUERIES)
def test_queries_use_metrics_that_exist(query: str) -> None:
    known = known_metrics()
    found = list(selectors(query))
    assert found
    for name, labels in found:
        assert labels <= known.get(name, set()) or (name in known and not labels), f"{name} {labels}"


def test_a_missing_metric_is_found() -> None:
    query = 'max by (a) (rate(b_total{c="d", e!~"f"}[5m])) > on (g) h:i / 2 and j'
    assert list(selectors(query)) == [("b_total", {"c", "e"}), ("h:i", set()), ("j", set())]


def test_every_alert_has_its_part_in_the_docs() -> None:
    page = "docs/how-to/answer-alerts.md"
    sections = set(re.findall(r"^## (Covey\w+)$", (ROOT / page).read_text(), re.MULTILINE))
    alerts = {rule["alert"]: rule["annotations"]["runbook"] for rule in RULES if "alert" in rule}
    assert alerts == {name: f"{page}#{name.lower()}" for name in sections}


def test_managers_accept_the_stack() -> None:
    loaded = load_stack([str(FOLDER / "stack.yml")], {}, read_file, str(FOLDER))
    specs = convert(loaded, "monitoring", read_file)
    assert not loaded.warnings
    for service in specs.services:
        check_service(service)
        name, _, tag = service.task.container.image.partition(":")
        assert tag not in ("", "latest"), f"{name} has a fixed version"


@pytest.mark.programs
def test_docker_accepts_the_stack(tmp_path: Path) -> None:
    folder = shutil.copytree(FOLDER, tmp_path / "monitoring")
    created = deploy(folder, "monitoring", "stack.yml", shell={})
    services = yaml.safe_load((FOLDER / "stack.yml").read_text())["services"]
    assert {each["Name"] for each in created["services"]} == {f"monitoring_{name}" for name in services}


@pytest.mark.programs
def test_alerts_fire_and_end(tmp_path: Path) -> None:
    panels = [{"record": f"panel:{n}", "expr": query} for n, query in enumerate(QUERIES)]
    queries = tmp_path / "queries.yml"
    queries.write_text(json.dumps({"groups": [{"name": "panels", "rules": panels}]}))
    for arguments in (
        ["check", "config", str(FOLDER / "prometheus.yml")],
        ["check", "rules", str(queries)],
        ["test", "rules", str(Path(__file__).with_name("alerts.yml"))],
    ):
        done = subprocess.run(
            ["promtool", *arguments], capture_output=True, text=True, timeout=60, check=False
        )
        assert done.returncode == 0, done.stdout + done.stderr

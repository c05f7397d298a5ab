"""Tests `--format` with Go templates, as scripts for Docker have them."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.commands.cli_command import covey
from tests.support.commands.fake_cluster import FakeCluster
from tests.support.runs.leftovers import prefix


@pytest.fixture(scope="module")
def fake_cluster() -> Iterator[FakeCluster]:
    # Not pytest's folder: a unix socket's path has at most 107 bytes.
    with TemporaryDirectory(prefix=f"{prefix()}-tpl-") as folder, FakeCluster(Path(folder)) as made:
        covey(made, *"network create --label tier=front net1".split())
        create = "service create --name web --replicas 2 --label team=a -p 8080:80 --network net1 nginx:1"
        covey(made, *create.split())
        covey(made, *"service create --name agent --mode global agent:2".split())
        data = Path(folder) / "data"
        data.write_text("level=info")
        covey(made, "config", "create", "--label", "env=test", "app", str(data))
        covey(made, "secret", "create", "password", str(data))
        yield made


@pytest.mark.parametrize(
    ("words", "template", "lines"),
    [
        (
            "service ls",
            "{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}}",
            ["agent global 2/2 agent:2", "web replicated 2/2 nginx:1"],
        ),
        ("service ls -f name=web -q", "{{.Name}}: {{.Ports}}", ["web: *:8080->80/tcp"]),
        ("service ps web", "{{.Name}} {{.Node}} {{.DesiredState}}", ["web.1 m1 Running", "web.2 w1 Running"]),
        (
            "node ls",
            "{{.Hostname}}\\t{{.Status}} {{.Availability}} {{.Self}}",
            ["m1\tReady Active true", "w1\tReady Active false"],
        ),
        (
            "network ls -f name=net1",
            '{{.Name}} {{.Driver}} {{.Scope}} {{.Internal}} {{.Label "tier"}}',
            ["net1 overlay swarm false front"],
        ),
        ("config ls", "{{.Name}} {{.Labels}}", ["app env=test"]),
        ("secret ls", "{{upper .Name}}", ["PASSWORD"]),
        ("service inspect web agent", "{{.Spec.Name}}", ["web", "agent"]),
        (
            "service inspect web",
            "{{.Spec.Mode.Replicated.Replicas}} {{.Spec.TaskTemplate.ContainerSpec.Image}}",
            ["2 nginx:1@sha256:" + "a" * 64],
        ),
        (
            "service inspect web",
            '{{range .Endpoint.Ports}}{{.PublishedPort}}{{end}} {{index .Spec.Labels "team"}}',
            ["8080 a"],
        ),
        (
            "service inspect web",
            "{{if .UpdateStatus}}{{.UpdateStatus.State}}{{else}}never updated{{end}}",
            ["never updated"],
        ),
        (
            "node inspect self",
            "{{.Description.Hostname}} {{.Spec.Role}} {{.ManagerStatus.Leader}}",
            ["m1 manager true"],
        ),
        ("network inspect net1", "{{.Name}} {{(index .IPAM.Config 0).Subnet}}", ["net1 10.0.0.0/24"]),
        (
            "network inspect net1",
            "{{len .Containers}}{{range .Containers}} {{slice .Name 0 4}} {{slice .IPv4Address 0 7}}{{end}}",
            ["2 web. 10.0.0. web. 10.0.0."],
        ),
        ("config inspect app", '{{.Spec.Name}} {{printf "%s" .Spec.Data}}', ["app level=info"]),
        ("secret inspect password", "{{.Spec.Name}}", ["password"]),
        ("service history web", "{{.revision}} {{.mark}}", ["1 current"]),
        ("cluster status", "{{.has_quorum}}", ["true"]),
        ("version", "{{.Server.Version}} {{.Server.APIVersion}}", ["9.9 1.50"]),
        ("info", "{{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}", ["active true"]),
    ],
)
def test_templates(fake_cluster: FakeCluster, words: str, template: str, lines: list[str]) -> None:
    assert covey(fake_cluster, *words.split(), "--format", template)[0].splitlines() == lines


def test_a_table_has_headers_and_aligned_columns(fake_cluster: FakeCluster) -> None:
    out, _ = covey(fake_cluster, "service", "ls", "--format", r"table {{.Name}}\t{{.Mode}}\t{{upper .Image}}")
    assert out == (
        "NAME      MODE         IMAGE\nagent     global       AGENT:2\nweb       replicated   NGINX:1\n"
    )
    out, _ = covey(fake_cluster, "service", "ls", "-f", "name=web", "--format", "table{{.Name}}")
    assert out == "NAME\nweb\n"
    out, _ = covey(fake_cluster, "service", "ls", "-f", "name=none", "--format", "table {{.ID}}")
    assert out == "ID\n"


def test_json_of_one_item(fake_cluster: FakeCluster) -> None:
    out, _ = covey(fake_cluster, "service", "ls", "-f", "name=web", "--format", "{{json .}}")
    assert list(json.loads(out)) == ["ID", "Image", "Mode", "Name", "Ports", "Replicas"]
    out, _ = covey(fake_cluster, "service", "inspect", "web", "--format", "{{json .Spec.Labels}}")
    assert out == '{"team":"a"}\n'
    out, _ = covey(fake_cluster, "network", "ls", "-f", "name=net1", "--format", "{{json .}}")
    assert re.fullmatch(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)? \+0000 UTC", json.loads(out)["CreatedAt"])


def test_errors(fake_cluster: FakeCluster) -> None:
    _, err = covey(fake_cluster, "service", "ls", "--format", "{{.Name", code=2)
    assert "character 1: these braces are not closed; write }} at the end" in err
    _, err = covey(fake_cluster, "service", "ls", "--format", "{{.Nme}}", code=1)
    assert "there is no .Nme; use one of .ID, .Name" in err
    _, err = covey(fake_cluster, "service", "inspect", "web", "--format", "{{.UpdateStatus.State}}", code=1)
    assert "there is no .State, because what it belongs to is not set; test that with {{if}}" in err

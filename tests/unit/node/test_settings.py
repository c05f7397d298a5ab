import os
from pathlib import Path

import pytest
from click.testing import CliRunner

from covey.errors import InvalidArgument
from covey.model.images.reference import parse
from covey.model.nodes.node_config import NodeConfig
from covey.model.specs import GenericResource, LogConfig
from node.__main__ import main
from node.membership import host_config
from node.settings import DaemonSettings, load


def test_flags_override_the_file(tmp_path: Path) -> None:
    file = tmp_path / "coveyd.toml"
    file.write_text('state-dir = "/a"\nnode-name = "n1"\ncpus = 1\ninsecure-registry = ["r:5000"]\n')
    settings = load(file, {"state_dir": "/b", "node_name": None, "insecure_registry": ()})
    expected = DaemonSettings(state_dir="/b", node_name="n1", cpus=1, insecure_registry=("r:5000",))
    assert settings == expected
    assert settings.nano_cpus == 1_000_000_000


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_saved_on_windows_is_read(tmp_path: Path, encoding: str) -> None:
    file = tmp_path / "coveyd.toml"
    file.write_bytes('node-name = "n1"\r\ncpus = 1\r\n'.encode(encoding))
    assert load(file, {}) == DaemonSettings(node_name="n1", cpus=1)


def test_the_default_node_name_is_the_hostname() -> None:
    assert load(None, {}).node_name


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("state-dir = 5", "state-dir"),
        ("stat-dir = '/a'", "unknown field `stat-dir`"),
        ("not toml", "not valid TOML"),
        ("cpus = 1\n\0", "line 2 is not text"),
        ("cpus = 'two'", "cpus"),
    ],
)
def test_the_error_for_an_invalid_file_names_it(tmp_path: Path, text: str, says: str) -> None:
    file = tmp_path / "coveyd.toml"
    file.write_text(text)
    with pytest.raises(InvalidArgument, match=says) as caught:
        load(file, {})
    assert str(file) in str(caught.value)


def test_a_given_file_must_exist(tmp_path: Path) -> None:
    with pytest.raises(InvalidArgument, match=r"the configuration file .* does not exist"):
        load(tmp_path / "none.toml", {})


@pytest.mark.parametrize(
    ("flag", "value"),
    [
        ("allow", ("everything",)),
        ("allow", ("/dev/fuse/",)),
        ("cdi_spec_dir", ("cdi",)),
        ("state_dir", "relative"),
        ("run_dir", "/a/../b"),
        ("run_dir", "/" + "x" * 100),
        ("docker_socket", "docker.sock"),
        ("docker_socket", "/" + "x" * 107),
        ("run_dir", "/var/lib/covey"),
        ("cgroup_parent", "covey"),
        ("gateway_subnet", "172.29.0.1/16"),
        ("gateway_subnet", "fd00::/64"),
        ("gateway_subnet", "127.0.0.0/8"),
        ("gateway_subnet", "192.168.7.0/28"),
        ("block_subnet", ("192.0.2.7/24",)),
        ("block_subnet", ("metadata",)),
        ("node_name", "a b"),
        ("cpus", -1.0),
        ("cpus", 1e9),
        ("memory", "lots"),
        ("memory", "1k"),
        ("insecure_registry", ("http://r:5000",)),
        ("registry_mirror", ("mirror.example.com",)),
        ("registry_mirror", ("docker.io=http://mirror.example.com",)),
        ("registry_mirror", ("docker.io/library=mirror.example.com",)),
        ("registry_ca", ("r.example.com=ca.pem",)),
        ("registry_ca", ("r.example.com=/no/such/ca.pem",)),
        ("trash_retention", "soon"),
        ("usage_history", "a week"),
        ("usage_history", "10m"),
        ("usage_history", "9000h"),
        ("trash_retention", "-1h"),
        ("image_gc_high_threshold", 101),
        ("image_gc_low_threshold", 85),
        ("image_gc_min_age", "soon"),
        ("image_gc_max_age", "1m"),
        ("metrics_address", "9323"),
        ("metrics_address", "0.0.0.0:2377"),
        ("generic_resource", ("gpu",)),
        ("generic_resource", ("gpu=1", "gpu=UUID-1")),
        ("generic_resource", ("gpu=-1",)),
        ("label", ("=ssd",)),
        ("label", ("my disk=ssd",)),
        ("label", ("disk=ssd", "disk=hdd")),
        ("log_level", "loud"),
        ("log_level", "info,manager.raft=loud"),
        ("log_format", "xml"),
        ("log_driver", "splunk"),
        ("log_driver", "none"),
        ("log_opt", ("max-size",)),
        ("signature_policy", "policy.json"),
        ("signature_policy", "/no/such/policy.json"),
        ("otlp_endpoint", "192.0.2.7:4318"),
        ("otlp_endpoint", "http://anna:pw@192.0.2.7/v1/traces"),
    ],
)
def test_the_error_for_an_invalid_flag_shows_its_value(flag: str, value: object) -> None:
    with pytest.raises(InvalidArgument, match=flag.replace("_", "-")) as caught:
        load(None, {flag: value})
    shown = value[0] if isinstance(value, tuple) else value
    assert f"{shown:g}" if isinstance(shown, float) else str(shown) in str(caught.value)


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("4096", 4096),
        ("512m", 512 * 1024**2),
        ("1.5G", 3 * 1024**3 // 2),
        ("2GiB", 2 * 1024**3),
        (".5g", 512 * 1024**2),
        ("2 g", 2 * 1024**3),
        ("2bb", 2),
    ],
)
def test_amounts_of_memory(text: str, size: int) -> None:
    assert DaemonSettings(memory=text).memory_bytes == size


def test_generic_resources_come_from_the_file_or_the_flags(tmp_path: Path) -> None:
    file = tmp_path / "coveyd.toml"
    file.write_text('generic-resource = ["gpu=UUID-1", "gpu=UUID-2"]\n')
    named = (GenericResource("gpu", "UUID-1", 1), GenericResource("gpu", "UUID-2", 1))
    assert load(file, {}).generic_resources == named
    assert load(file, {"generic_resource": ("ssd=3",)}).generic_resources == (
        GenericResource("ssd", count=3),
    )


def test_labels_come_from_the_file_or_the_flags(tmp_path: Path) -> None:
    file = tmp_path / "coveyd.toml"
    file.write_text('label = ["rack=r7", "note=a=b"]\n')
    assert load(file, {}).engine_labels == {"rack": "r7", "note": "a=b"}
    assert load(file, {"label": ("fast",)}).engine_labels == {"fast": ""}
    with pytest.raises(InvalidArgument, match="more than the maximum of 2048"):
        load(file, {"label": tuple(f"k{number}={'v' * 40}" for number in range(60))})


def test_the_metadata_addresses_are_blocked_unless_the_list_is_empty_or_says_none(tmp_path: Path) -> None:
    def blocked(text: str, *flags: str) -> set[str]:
        (tmp_path / "c.toml").write_text(text)
        return set(host_config(load(tmp_path / "c.toml", {"block_subnet": flags})).blocked_subnets)

    usual = blocked("")
    assert usual >= {"169.254.169.254/32", "fd00:ec2::254/128"}
    assert blocked('block-subnet = ["192.0.2.0/24"]') == {*usual, "192.0.2.0/24"}
    assert blocked("block-subnet = []") == blocked("", "none") == set()
    assert blocked('block-subnet = ["none", "192.0.2.0/24"]') == {"192.0.2.0/24"}


def test_registries_have_mirrors_and_a_ca_file(tmp_path: Path) -> None:
    file = tmp_path / "ca.pem"
    file.touch()
    flags = {
        "registry_mirror": ("index.docker.io=https://mirror.example.com:5000/hub/", "r:5000=[::1]:80"),
        "registry_ca": (f"https://r.example.com/={file}",),
    }
    found = host_config(load(None, flags)).registries
    assert found.mirrors == (("docker.io", "mirror.example.com:5000/hub"), ("r:5000", "[::1]:80"))
    assert found.ca_file("r.example.com") == str(file)
    assert [str(each) for each in found.mirrors_of(parse("nginx:1"))] == [
        "mirror.example.com:5000/hub/library/nginx:1"
    ]
    assert found.mirrors_of(parse("quay.io/nginx")) == []


def test_a_slice_is_found_below_the_root() -> None:
    assert load(None, {"cgroup_parent": "covey.slice"}).cgroup_parent == "/covey.slice"


def test_systemd_does_not_repeat_a_start_with_a_wrong_setting(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    done = CliRunner().invoke(main, ["--cpus", "-1"])
    unit = Path(__file__).parents[3] / "deploy" / "coveyd.service"
    assert f"RestartPreventExitStatus={done.exit_code}" in unit.read_text().splitlines()


def test_processes_have_the_same_defaults_as_coveyd() -> None:
    """Except for the blocked subnets: an earlier coveyd leaves out an empty list."""
    """They go by their own for a setting that an older coveyd does not know."""
    assert host_config(DaemonSettings(block_subnet=())) == NodeConfig("/var/lib/covey", "/run/covey")


def test_flags_reach_the_processes_under_their_names_there() -> None:
    words = (
        "--node-name n1 --cpus 0.5 --memory 1g --allow host-pid --allow privileged --label disk=ssd --no-routes "
        "--image-gc-high-threshold 90 --image-gc-max-age 1h --log-opt max-file=2 --unlock-key-file /keys"
    )
    flags = main.make_context("coveyd", words.split()).params
    del flags["config"], flags["stop_tasks"], flags["wait"]
    assert host_config(load(None, {**flags, "block_subnet": ("none",)})) == NodeConfig(
        "/var/lib/covey",
        "/run/covey",
        node_name="n1",
        nano_cpus=500_000_000,
        memory_bytes=1 << 30,
        allowed=("host-pid", "privileged"),
        engine_labels={"disk": "ssd"},
        no_routes=True,
        image_disk_high_percent=90,
        image_age_max_ns=3_600 * 10**9,
        container_log=LogConfig("", {"max-file": "2"}),
    )

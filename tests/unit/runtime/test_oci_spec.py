"""The OCI specification is a pure function of the container and the host."""

import json
from typing import Any

import msgspec
import pytest

from agent.runtime.capabilities import DEFAULT_CAPABILITIES, resolve_capabilities
from agent.runtime.oci.cgroups import CgroupHierarchy, CgroupLayout
from agent.runtime.oci.host_info import HostInfo
from agent.runtime.oci.seccomp import SeccompProfile, SeccompRule, compile_profile
from agent.runtime.oci.spec import BoundMount, clamped, environment, rlimits, specification, update_flags
from agent.runtime.oci.users import ContainerUser
from agent.runtime.runtime import HOST_NETNS, Container
from covey.errors import InvalidArgument
from covey.model.specs import ContainerSpec, Resources, Ulimit

HOST = HostInfo(
    trees=(CgroupHierarchy("/sys/fs/cgroup", v2=True),),
    layout=CgroupLayout.V2,
    systemd=False,
    architecture="amd64",
    kernel=(6, 1),
    boot_id="boot",
)
ROOT = ContainerUser(0, 0, (), "/root")


def spec(
    container: Container,
    host: HostInfo = HOST,
    init: str = "",
    who: ContainerUser = ROOT,
    mounts: tuple[BoundMount, ...] = (),
) -> Any:
    made = specification(
        container, host, rootfs="/r", cgroup="/covey/a", identity=who, mounts=mounts, seccomp=None, init=init
    )
    return json.loads(msgspec.json.encode(made))


def made(**settings: Any) -> Container:
    return Container(**{"id": "a" * 25, "layers": ("/l",), "args": ("sh",), **settings})


def test_later_environment_entries_win_and_defaults_are_set() -> None:
    container = made(env=("A=1", "PATH=/mine", "A=2", "EMPTY="), hostname="h")
    assert environment(container, ROOT) == ["PATH=/mine", "HOSTNAME=h", "A=2", "EMPTY=", "HOME=/root"]


def test_the_hostname_defaults_to_the_start_of_the_id() -> None:
    assert spec(made())["hostname"] == "a" * 12


def test_resources_in_the_kernels_units() -> None:
    resources = Resources(nano_cpus=1_500_000_000, memory_bytes=1 << 30, pids=7)
    out = spec(made(resources=resources))["linux"]["resources"]
    assert out["cpu"] == {"quota": 150_000, "period": 100_000}
    assert out["memory"] == {"limit": 1 << 30, "swap": 1 << 30}
    assert out["pids"] == {"limit": 7}
    plain = msgspec.structs.replace(HOST, limits=HOST.limits - {"swap"})
    assert spec(made(resources=resources), plain)["linux"]["resources"]["memory"] == {"limit": 1 << 30}
    tiny = spec(made(resources=Resources(nano_cpus=1_000_000)))["linux"]["resources"]["cpu"]
    assert tiny["quota"] == 1_000, "the kernel takes no less"
    assert set(spec(made())["linux"]["resources"]) == {"devices"}


@pytest.mark.parametrize(("swap", "total"), [(5, 12), (-1, -1)])
def test_shares_cpus_and_swap(swap: int, total: int) -> None:
    asked = Resources(memory_bytes=7, cpu_shares=512, cpuset_cpus="0,2-3", swap_bytes=swap)
    host = msgspec.structs.replace(HOST, cpus="0-3")
    out = spec(made(resources=asked), host)["linux"]["resources"]
    assert (out["cpu"], out["memory"]) == ({"shares": 512, "cpus": "0,2-3"}, {"limit": 7, "swap": total})
    assert {"--cpu-share=512", "--cpuset-cpus=0,2-3", f"--memory-swap={total}"} < set(
        update_flags(asked, host)
    )
    with pytest.raises(InvalidArgument, match="not available; choose from 0-2"):
        update_flags(asked, msgspec.structs.replace(host, cpus="0-2"))
    with pytest.raises(InvalidArgument, match="no cpuset cgroup controller"):
        spec(made(resources=asked), msgspec.structs.replace(host, limits=frozenset()))


def test_limits_that_the_kernel_cannot_set_are_left_out_and_reported() -> None:
    """Else the OCI runtime fails with "no such file or directory"."""
    resources = Resources(nano_cpus=1_500_000_000, memory_bytes=1 << 30, pids=7)
    bare = msgspec.structs.replace(HOST, limits=frozenset())
    assert set(spec(made(resources=resources), bare)["linux"]["resources"]) == {"devices"}
    assert [each.partition(" limits")[0] for each in bare.missing_limits()] == ["memory", "cpu", "pids"]
    assert "cgroup_enable=memory" in bare.missing_limits()[0]
    assert HOST.missing_limits() == ()


def test_limits_are_clamped_to_what_the_host_allows() -> None:
    hard = {"RLIMIT_NOFILE": 20_000}
    assert rlimits((), hard) == [{"type": "RLIMIT_NOFILE", "soft": 20_000, "hard": 20_000}]
    asked = rlimits((Ulimit("NoFile", 100, 30_000), Ulimit("core", 0, -1)), hard)
    assert asked == [
        {"type": "RLIMIT_NOFILE", "soft": 100, "hard": 20_000},
        {"type": "RLIMIT_CORE", "soft": 0, "hard": (1 << 64) - 1},
    ]
    with pytest.raises(InvalidArgument, match="'files'"):
        rlimits((Ulimit("files", 1, 1),), {})


def test_lowered_limits_are_reported() -> None:
    asked = (Ulimit("nofile", 10, 200), Ulimit("core", -1, -1), Ulimit("nproc", 1, 50))
    assert clamped(asked, {"RLIMIT_NOFILE": 100, "RLIMIT_CORE": 7, "RLIMIT_NPROC": 50}) == [
        "nofile is 100 instead of 200",
        "core is 7 instead of unlimited",
    ]
    assert clamped(asked, {}) == []


def test_the_own_group_is_among_the_groups() -> None:
    user = spec(made(), who=ContainerUser(1000, 1001, (5, 2000)))["process"]["user"]
    assert user == {"uid": 1000, "gid": 1001, "additionalGids": [5, 1001, 2000]}


def test_only_root_starts_with_capabilities() -> None:
    assert set(spec(made())["process"]["capabilities"]) == {"bounding", "effective", "permitted"}
    assert set(spec(made(), who=ContainerUser(7, 7))["process"]["capabilities"]) == {"bounding"}


def test_mounts_come_parents_first() -> None:
    mounts = tuple(BoundMount(d, "bind", "/s", ()) for d in ("/a/b/c", "/a", "/a/b"))
    assert [m["destination"] for m in spec(made(), mounts=mounts)["mounts"]][-3:] == ["/a", "/a/b", "/a/b/c"]


def test_namespaces_by_cgroup_layout() -> None:
    hybrid = msgspec.structs.replace(HOST, layout=CgroupLayout.HYBRID)
    kinds = {n["type"]: n.get("path") for n in spec(made(netns="/n"), hybrid)["linux"]["namespaces"]}
    assert kinds == {"network": "/n", "pid": None, "ipc": None, "uts": None, "mount": None}
    assert {"type": "cgroup"} in spec(made())["linux"]["namespaces"]


def test_the_apparmor_profile_is_set_only_if_there_is_one() -> None:
    assert "apparmorProfile" not in spec(made())["process"]
    with_profile = specification(
        made(),
        HOST,
        rootfs="/r",
        cgroup="/c",
        identity=ROOT,
        mounts=(),
        seccomp=None,
        apparmor="covey-default",
    )
    assert json.loads(msgspec.json.encode(with_profile))["process"]["apparmorProfile"] == "covey-default"


def test_what_shows_the_work_of_other_containers_is_masked() -> None:
    counts = "/sys/devices/system/cpu/cpu0/thermal_throttle"
    host = msgspec.structs.replace(HOST, thermal_throttles=(counts,))
    assert {"/proc/interrupts", counts} <= set(spec(made(), host)["linux"]["maskedPaths"])


@pytest.mark.parametrize(
    ("asked", "root"),
    [(("rprivate",), None), (("rprivate", "slave"), "rslave"), (("rshared", "rslave"), "shared")],
)
def test_the_root_passes_on_as_many_mounts_as_any_bind(asked: tuple[str, ...], root: str | None) -> None:
    mounts = tuple(BoundMount(f"/{each}", "bind", "/x", ("rbind", each)) for each in asked)
    assert spec(made(), mounts=mounts)["linux"].get("rootfsPropagation") == root


def test_an_init_is_put_before_the_command() -> None:
    out = spec(made(), init="/usr/bin/catatonit")
    assert out["process"]["args"] == ["/sbin/docker-init", "--", "sh"]
    assert out["mounts"][-1]["source"] == "/usr/bin/catatonit"


def test_capabilities_are_added_and_dropped_as_docker_does() -> None:
    assert resolve_capabilities((), ()) == DEFAULT_CAPABILITIES
    assert "CAP_NET_ADMIN" in resolve_capabilities(("net_admin",), ())
    assert "CAP_KILL" not in resolve_capabilities((), ("CAP_KILL",))
    assert resolve_capabilities(("CAP_KILL",), ("ALL",)) == ("CAP_KILL",)
    assert "CAP_SYS_ADMIN" in resolve_capabilities(("all",), ("KILL",))
    assert "CAP_KILL" not in resolve_capabilities(("all",), ("KILL",))
    with pytest.raises(InvalidArgument, match="'FLY'"):
        resolve_capabilities(("FLY",), ())


PROFILE = msgspec.convert(
    {
        "defaultAction": "ERRNO",
        "defaultErrnoRet": 38,
        "archMap": [
            {"architecture": "SCMP_ARCH_X86_64", "subArchitectures": ["SCMP_ARCH_X86", "SCMP_ARCH_X32"]}
        ],
        "syscalls": [
            {"names": ["read"], "action": "ALLOW", "args": [], "includes": {}, "excludes": {}},
            {"name": "old", "action": "ALLOW"},
            {"names": ["arm"], "action": "ALLOW", "includes": {"arches": ["arm64"]}},
            {"names": ["x"], "action": "ALLOW", "includes": {"arches": ["x32"]}},
            {"names": ["y"], "action": "ALLOW", "includes": {"arches": ["x86"]}},
            {"names": ["new"], "action": "ALLOW", "includes": {"minKernel": "6.2"}},
            {"names": ["admin"], "action": "ALLOW", "includes": {"caps": ["CAP_SYS_ADMIN"]}},
            {"names": ["admin"], "action": "ERRNO", "errnoRet": 1, "excludes": {"caps": ["CAP_SYS_ADMIN"]}},
        ],
    },
    SeccompProfile,
)


def test_the_seccomp_profile_is_compiled_for_a_set_of_capabilities() -> None:
    out: Any = compile_profile(PROFILE, ["CAP_KILL"], "amd64", (6, 1))
    assert out["architectures"] == ["SCMP_ARCH_X86_64", "SCMP_ARCH_X86"]
    assert out["defaultErrnoRet"] == 38
    assert [(tuple(rule["names"]), rule["action"]) for rule in out["syscalls"]] == [
        (("read",), "ALLOW"),
        (("old",), "ALLOW"),
        (("y",), "ALLOW"),
        (("admin",), "ERRNO"),
    ]
    assert out["syscalls"][-1]["errnoRet"] == 1
    more: Any = compile_profile(PROFILE, ["CAP_SYS_ADMIN"], "amd64", (6, 2))
    assert [rule["names"][0] for rule in more["syscalls"]] == ["read", "old", "y", "new", "admin"]


def test_the_architectures_of_a_seccomp_profile_are_kept() -> None:
    own = msgspec.structs.replace(PROFILE, architectures=("SCMP_ARCH_X86_64", "SCMP_ARCH_X32"))
    out: Any = compile_profile(own, [], "amd64", (6, 1))
    assert list(out["architectures"]) == ["SCMP_ARCH_X86_64", "SCMP_ARCH_X32"]


def test_system_calls_are_listed_from_the_highest_number_down() -> None:
    rule = SeccompRule(names=("exit", "write", "read", "no_such_call"), action="ALLOW")
    own = SeccompProfile(default_action="ERRNO", architectures=("SCMP_ARCH_X86",), syscalls=(rule,))
    out: Any = compile_profile(own, [], "amd64", (6, 1))
    assert out["syscalls"][0]["names"] == ["write", "read", "exit", "no_such_call"]


def test_the_network_namespace_is_given_new_or_the_nodes() -> None:
    def network(netns: str) -> list[dict[str, str]]:
        namespaces = spec(Container(id="c", layers=("/l",), args=("a",), netns=netns))["linux"]["namespaces"]
        return [each for each in namespaces if each["type"] == "network"]

    assert network("/run/netns/t1") == [{"type": "network", "path": "/run/netns/t1"}]
    assert network("") == [{"type": "network"}]
    assert network(HOST_NETNS) == []


@pytest.mark.parametrize(("lowest", "expected"), [(-1000, -500), (-100, -100), (0, 0)])
def test_the_oom_score_is_no_lower_than_the_host_allows(lowest: int, expected: int) -> None:
    host = msgspec.structs.replace(HOST, oom_score_adj_min=lowest)
    container = made(spec=ContainerSpec(oom_score_adj=-500))
    assert spec(container, host)["process"]["oomScoreAdj"] == expected

"""Which OCI runtime is chosen, from what those that are installed say of themselves."""

import pytest

from agent.runtime.oci.cgroups import CgroupLayout
from agent.runtime.oci.oci_program import OciProgram, choose_program
from covey.errors import Unavailable

RUNC = OciProgram(
    "/usr/sbin/runc",
    "runc version 1.1.5+ds1\nspec: 1.0.2-dev\nlibseccomp: 2.5.4\n",
    "--cgroup value  Format is [<controller>:]<cgroup>.",
)
CRUN = OciProgram(
    "/usr/bin/crun",
    "crun version 1.8.1\n+SYSTEMD +SECCOMP +EBPF\n",
    "--cgroup=PATH  sub-cgroup in the container",
)
OLD_RUNC = OciProgram("/usr/sbin/runc", "runc version 1.0.3\nlibseccomp: 2.5.1\n", "--pid-file value")
BROKEN = OciProgram("/usr/bin/crun", error="libyajl.so.2: cannot open shared object file")
BARE = OciProgram("/usr/bin/crun", "crun version 1.20\n+SYSTEMD +EBPF\n", CRUN.exec_help)
V1, HYBRID, V2 = CgroupLayout.V1, CgroupLayout.HYBRID, CgroupLayout.V2


@pytest.mark.parametrize(
    ("layout", "installed", "crun_in_use", "chosen"),
    [
        (V2, (RUNC, CRUN), None, CRUN),
        (V2, (RUNC,), None, RUNC),
        (V2, (RUNC, CRUN), False, RUNC),  # crun was installed later: it cannot manage the containers of runc
        (V2, (OLD_RUNC, CRUN), False, CRUN),
        (V2, (RUNC, BROKEN), None, RUNC),
        (V2, (RUNC, BARE), None, RUNC),
        (V2, (RUNC, OciProgram("/bin/crun", "crun version 1.27\n+SECCOMP\n", CRUN.exec_help)), None, RUNC),
        (V2, (OLD_RUNC,), None, OLD_RUNC),  # without health checks
        (HYBRID, (RUNC, CRUN), None, RUNC),
        (V1, (RUNC, CRUN), None, RUNC),
        (V1, (CRUN,), None, CRUN),
    ],
)
def test_which_oci_runtime(
    layout: CgroupLayout, installed: tuple[OciProgram, ...], crun_in_use: bool | None, chosen: OciProgram
) -> None:
    assert choose_program(layout, installed, crun_in_use) is chosen


def test_ubuntu_takes_crun_only_for_its_containers_or_for_want_of_runc() -> None:
    assert choose_program(V2, (RUNC, CRUN), None, on_ubuntu=True) is RUNC
    assert choose_program(V2, (RUNC, CRUN), True, on_ubuntu=True) is CRUN
    assert choose_program(V2, (CRUN,), None, on_ubuntu=True) is CRUN


@pytest.mark.parametrize(
    ("layout", "installed", "words"),
    [
        (V2, (), "install the package crun or runc$"),
        (HYBRID, (CRUN,), "install the package runc; /usr/bin/crun refuses hybrid cgroups"),
        (V2, (BROKEN,), "crun does not run .*libyajl"),
        (V2, (BARE,), "built without seccomp"),
    ],
)
def test_without_a_suitable_one_the_remedy_is_named(
    layout: CgroupLayout, installed: tuple[OciProgram, ...], words: str
) -> None:
    with pytest.raises(Unavailable, match=words):
        choose_program(layout, installed, None)


def test_only_recent_runc_finds_the_ids_of_a_user_namespace_itself() -> None:
    versions = (
        "runc version 1.1.5+ds1",
        "runc version 1.1.11",
        "runc version 1.3.0-rc.1",
        "crun version 1.21",
    )
    assert [OciProgram("/p", each).needs_id_mappings for each in versions] == [True, False, False, True]

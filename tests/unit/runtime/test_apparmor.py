"""The AppArmor profile of containers, with a stand-in for the kernel's files and for apparmor_parser."""

from pathlib import Path

import pytest

from agent.runtime.oci.io.apparmor import NAME, PROFILES, STRICT, AppArmor
from covey.errors import InvalidArgument
from covey.io import process


@pytest.fixture
def policy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The kernel's directory. Its stand-in for apparmor_parser keeps what it loads in the file `source`."""
    (tmp_path / "profiles").write_text("/usr/sbin/mysqld (enforce)\ntcpdump (enforce)\n")
    parser = tmp_path / "apparmor_parser"
    parser.write_text(
        f"#!/bin/sh\ncat >{tmp_path}/source\n[ ! -e {tmp_path}/broken ] || {{ echo bad rule >&2; exit 1; }}\n"
        f"sed -n 's/^profile \\([^ ]*\\).*/\\1 (enforce)/p' {tmp_path}/source >>{tmp_path}/profiles\n"
    )
    parser.chmod(0o755)
    monkeypatch.setattr(process, "_PLACES", f"{tmp_path}:/usr/bin:/bin")
    return tmp_path


def test_the_profile_is_loaded_once_and_again_if_somebody_removed_it(policy: Path) -> None:
    apparmor = AppArmor(policy)
    assert apparmor.profile() == NAME
    assert (policy / "source").read_text() == PROFILES[STRICT]
    (policy / "source").unlink()
    assert (apparmor.profile(), apparmor.profile(strict=True)) == (NAME, STRICT)
    assert not (policy / "source").exists()
    (policy / "profiles").write_text("tcpdump (enforce)\n")
    assert apparmor.profile() == NAME
    assert (policy / "source").exists()
    assert AppArmor(policy).profile() == NAME, "that of another release is replaced"
    assert (policy / "profiles").read_text().count(NAME) == 2


def test_a_service_can_have_another_profile_or_none(policy: Path, tmp_path: Path) -> None:
    apparmor = AppArmor(policy)
    assert apparmor.profile("tcpdump") == "tcpdump"
    assert apparmor.profile("unconfined") == "unconfined"
    for each in (apparmor, AppArmor(tmp_path / "none")):
        with pytest.raises(InvalidArgument, match="profile web is not loaded on this node; load it"):
            each.profile("web")
    assert AppArmor(tmp_path / "none").profile("unconfined") == ""


def test_strict_confinement_needs_its_profile_also_if_the_host_has_none(policy: Path) -> None:
    (policy / "profiles").write_text("")
    assert AppArmor(policy).profile(strict=True) == STRICT
    (policy / "profiles").write_text("")
    assert AppArmor(policy).profile(NAME, strict=True) == NAME
    assert AppArmor(policy / "none").profile(strict=True) == ""


def test_without_apparmor_or_profiles_containers_need_none(tmp_path: Path) -> None:
    assert AppArmor(tmp_path / "none").profile() == ""
    (tmp_path / "profiles").touch()
    apparmor = AppArmor(tmp_path)
    assert apparmor.profile() == ""
    assert apparmor.problem == ""


def test_a_profile_that_cannot_be_loaded_is_reported(policy: Path) -> None:
    apparmor = AppArmor(policy)
    (policy / "broken").touch()
    assert apparmor.profile() == ""
    assert apparmor.problem.endswith("so the host's may apply in them: bad rule")
    (policy / "apparmor_parser").rename(policy / "elsewhere")
    assert apparmor.profile() == ""
    assert apparmor.problem.endswith("install the package apparmor")
    (policy / "elsewhere").rename(policy / "apparmor_parser")
    (policy / "broken").unlink()
    assert apparmor.profile() == NAME
    assert apparmor.problem == ""

"""`--security-opt`: what it sets, and what is refused before anything is sent."""

import json
from pathlib import Path

import pytest

from cli.spec.apply_options import create_spec, update_spec
from covey.errors import InvalidArgument
from covey.parse.security import security_option

PROFILE = {"defaultAction": "SCMP_ACT_ALLOW", "syscalls": []}


def test_security_options(tmp_path: Path) -> None:
    file = tmp_path / "profile.json"
    file.write_text(json.dumps(PROFILE, indent=4))
    texts = ("no-new-privileges:true", f"seccomp={file}", "apparmor=web")
    spec = create_spec({"name": "web", "security_opt": tuple(map(security_option, texts))})
    container = spec.task.container
    assert (container.no_new_privileges, container.apparmor_profile) == (True, "web")
    assert container.seccomp_profile == json.dumps(PROFILE, separators=(",", ":"))
    spec = update_spec(spec, {"security_opt": (security_option("seccomp=unconfined"),)})
    container = spec.task.container
    assert (container.seccomp_unconfined, container.seccomp_profile, container.apparmor_profile) == (
        True,
        "",
        "web",
    )
    undone = ("seccomp=default", "apparmor=default", "no-new-privileges=false")
    assert update_spec(spec, {"security_opt": tuple(map(security_option, undone))}) == create_spec(
        {"name": "web"}
    )


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("label=disable", "SELinux labels are not supported"),
        ("systempaths=unconfined", "use no-new-privileges, seccomp= or apparmor="),
        ("seccomp", "write seccomp=unconfined"),
        ("apparmor=", "write apparmor=unconfined"),
        ("no-new-privileges=maybe", "true or false"),
        ("seccomp=/no/such", "/no/such cannot be read"),
        ("seccomp=FILE", "missing required field `syscalls`"),
    ],
)
def test_invalid_security_options(text: str, says: str, tmp_path: Path) -> None:
    (tmp_path / "x.json").write_text('{"defaultAction": "SCMP_ACT_ALLOW"}')
    with pytest.raises(InvalidArgument, match=says):
        security_option(text.replace("FILE", str(tmp_path / "x.json")))

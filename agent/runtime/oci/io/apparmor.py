"""The AppArmor profiles of containers.

AppArmor finds the profile of a program by its path, also in a container that has none of its own. So the host's profile
for `/usr/sbin/mysqld` would apply to the image's mysqld, which then may not read its own files. A container's programs
keep the profile that it was started with (apparmor.d(5)).

`covey-default` allows everything: it is only there to keep the host's profiles out. `covey-strict` denies mounts, and
writes to the kernel's settings. Loading a profile changes the containers that run with it, so stricter rules
need a new name.
"""

import logging
import subprocess
from pathlib import Path

from covey.errors import InvalidArgument
from covey.io.process import ProcessResult, find_program

_log = logging.getLogger(__name__)
NAME = "covey-default"
STRICT = "covey-strict"
UNCONFINED = "unconfined"
PROFILES = {
    NAME: f"""\
profile {NAME} flags=(attach_disconnected, mediate_deleted) {{
  file,
  capability,
  network,
  unix,
  dbus,
  signal,
  ptrace,
  mount,
  remount,
  umount,
  pivot_root,
}}
""",
    # Without an ABI, the parser may leave out the rules for sockets. A later one would deny all that is not named here.
    STRICT: f"""\
abi <abi/3.0>,
profile {STRICT} flags=(attach_disconnected, mediate_deleted) {{
  file,
  capability,
  network,
  unix,
  dbus,
  signal,
  ptrace,
  umount,
  deny mount,
  # By socketcall(2), a program gets past the seccomp filter's rules for families.
  deny network alg,
  deny network vsock,
  # All of /proc but the folders of processes, and all of /sys but /sys/fs/cgroup.
  deny /proc/{{*,[^0-9]*/**}} w,
  deny /sys/{{[^f],f[^s],fs/[^c],fs/c[^g]}}*/** wklx,
  deny /proc/{{kcore,sysrq-trigger}} rwklx,
  deny /sys/{{firmware,kernel/security,devices/virtual/powercap}}/** rwklx,
}}
""",
}
_LOAD_S = 30


class AppArmor:
    """Loads the profiles where the kernel uses AppArmor. `policy` is the kernel's directory for it.

    Each method blocks: call it in a thread.
    """

    def __init__(self, policy: Path = Path("/sys/kernel/security/apparmor")) -> None:
        self._profiles = policy / "profiles"
        self._current = frozenset[str]()
        self.problem = ""

    def profile(self, asked: str = "", *, strict: bool = False) -> str:
        """The name of the profile for a container, which is loaded now; empty if there is none.

        That is one of ours, unless the container asks for another one or for `unconfined`. Raises `InvalidArgument` if
        this node does not have it. Somebody may have unloaded ours (aa-remove-unknown(8)), and those of another release
        may be loaded.
        """
        loaded = self._loaded()
        if asked == UNCONFINED:
            return UNCONFINED if loaded else ""
        # If the host has no profiles, none can get in the way.
        is_needed = loaded or (loaded is not None and (strict or asked in PROFILES))
        if is_needed and (missing := PROFILES.keys() - (self._current & (loaded or set()))):
            problems = [_load(PROFILES[name]) for name in sorted(missing)]
            self._report(next(filter(None, problems), ""))
            loaded = self._loaded()
            self._current = frozenset(PROFILES.keys() & (loaded or set()))
        if asked and asked not in (loaded or ()):
            raise InvalidArgument(
                f"the AppArmor profile {asked} is not loaded on this node; load it with apparmor_parser, or "
                "constrain the service to nodes that have it"
            )
        ours = (STRICT, NAME) if strict else (NAME,)
        return asked or next((name for name in ours if name in (loaded or ())), "")

    def _loaded(self) -> frozenset[str] | None:
        """The names of all profiles; None if there is no AppArmor, or we may not look."""
        try:
            return frozenset(line.rpartition(" (")[0] for line in self._profiles.read_text().splitlines())
        except OSError:
            return None

    def _report(self, problem: str) -> None:
        """Log a problem once."""
        text = problem and (
            f"containers lack an AppArmor profile of Covey, so the host's may apply in them: {problem}"
        )
        if text and text != self.problem:
            _log.warning("%s", text)
        self.problem = text


def _load(profile: str) -> str:
    """Load a profile. Returns why that has failed, or nothing."""
    parser = find_program("apparmor_parser")
    if parser is None:
        return "apparmor_parser is not installed; install the package apparmor"
    argv = [parser, "--replace", "--skip-cache"]
    try:
        done = subprocess.run(argv, input=profile.encode(), capture_output=True, timeout=_LOAD_S, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        return str(error)
    return ProcessResult(done.returncode, done.stdout, done.stderr).reason if done.returncode else ""

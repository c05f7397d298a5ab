"""The AppArmor profile of containers.

AppArmor finds the profile of a program by its path, also in a container that has none of its own. So the host's profile
for `/usr/sbin/mysqld` would apply to the image's mysqld, which then may not read its own files. A container's programs
keep the profile that it was started with (apparmor.d(5)).

Namespaces, capabilities and seccomp confine a container. This profile allows what they allow: it is there to keep the
host's profiles out.
"""

import logging
import subprocess
from pathlib import Path

from covey.errors import InvalidArgument
from covey.io.process import ProcessResult, find_program

_log = logging.getLogger(__name__)
NAME = "covey-default"
UNCONFINED = "unconfined"
PROFILE = f"""\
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
"""
_LOAD_S = 30


class AppArmor:
    """Loads the profile where the kernel uses AppArmor. `policy` is the kernel's directory for it.

    Each method blocks: call it in a thread.
    """

    def __init__(self, policy: Path = Path("/sys/kernel/security/apparmor")) -> None:
        self._profiles = policy / "profiles"
        self._current = False
        self.problem = ""

    def profile(self, asked: str = "") -> str:
        """The name of the profile for a container, which is loaded now; empty if there is none.

        That is ours, unless the container asks for another one or for `unconfined`. Raises `InvalidArgument` if this
        node does not have it. Somebody may have unloaded ours (aa-remove-unknown(8)), and one of another release may be
        loaded.
        """
        loaded = self._loaded()
        if asked == UNCONFINED:
            return UNCONFINED if loaded else ""
        if asked and asked not in loaded:
            raise InvalidArgument(
                f"the AppArmor profile {asked} is not loaded on this node; load it with apparmor_parser, or "
                "constrain the service to nodes that have it"
            )
        if asked:
            return asked
        if loaded and not (self._current and NAME in loaded):
            self._load()
            self._current = NAME in self._loaded()
        return NAME if self._current and loaded else ""

    def _loaded(self) -> frozenset[str]:
        """The names of all profiles. If there are none, none can get in the way."""
        try:
            return frozenset(line.rpartition(" (")[0] for line in self._profiles.read_text().splitlines())
        except OSError:  # no AppArmor, or we may not look
            return frozenset()

    def _load(self) -> None:
        parser = find_program("apparmor_parser")
        if parser is None:
            self._report("apparmor_parser is not installed; install the package apparmor")
            return
        argv = [parser, "--replace", "--skip-cache"]
        try:
            done = subprocess.run(
                argv, input=PROFILE.encode(), capture_output=True, timeout=_LOAD_S, check=False
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            self._report(str(error))
        else:
            self._report(
                ProcessResult(done.returncode, done.stdout, done.stderr).reason if done.returncode else ""
            )

    def _report(self, problem: str) -> None:
        """Log a problem once."""
        text = (
            f"containers have no AppArmor profile of their own, so the host's may apply in them: {problem}"
            if problem
            else ""
        )
        if text and text != self.problem:
            _log.warning("%s", text)
        self.problem = text

"""Finds the login that `--with-registry-auth` sends: reads the files of `docker login`, and asks credential helpers.

The files are `$REGISTRY_AUTH_FILE`, Docker's `config.json`, and `containers/auth.json` in the runtime folder and in
~/.config. The login with the longest matching name wins, and of equal ones the first.
"""

import os
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

from covey import limits
from covey.errors import InvalidArgument
from covey.model.images import reference
from covey.model.specs import RegistryAuth
from covey.parse.registry_login import find_login, helper_answer, login_files

from .app import print_warnings


def registry_login_option(image: str) -> dict[str, RegistryAuth]:
    """Return the option with the login for an image's registry. Without a login it is empty, and a warning says so."""
    found, warning = find_registry_login(image)
    if found is None:
        print_warnings([warning])
        return {}
    return {"registry_auth": found}


def find_registry_login(image: str) -> tuple[RegistryAuth | None, str]:
    """Return the login for an image's registry, or a warning that there is none.

    As with Docker, this is no error: public images need no login.
    """
    contents = dict[str, bytes]()
    looked = [str(path) for path in login_files(os.environ, Path.home(), os.getuid())]
    for path in looked:
        with suppress(OSError):
            contents[path] = Path(path).read_bytes()
    try:
        found = find_login(image, contents, ask_helper)
        problem = f"no login is stored in {', '.join(looked)}"
    except InvalidArgument as error:
        found, problem = None, str(error)
    registry = reference.parse(image).registry
    return found, (
        f"--with-registry-auth sends no login for {registry}: {problem}. If the image is private, run "
        f"`skopeo login {registry}` and try again"
    )


def ask_helper(name: str, server: str) -> RegistryAuth | None:
    """Ask the credential helper `docker-credential-NAME` for the login of a registry.

    Its stderr and terminal are the user's, because some helpers ask for a passphrase.
    """
    program = f"docker-credential-{name}"
    path = shutil.which(program)
    if path is None:
        raise InvalidArgument(f"the credential helper {program} is not installed")
    limit_s = limits.credential_helper_timeout_s
    try:
        done = subprocess.run(
            [path, "get"], input=server.encode(), stdout=subprocess.PIPE, timeout=limit_s, check=False
        )
    except subprocess.TimeoutExpired:
        raise InvalidArgument(
            f"the credential helper {program} did not answer within {limit_s:g} s"
        ) from None
    except OSError as error:
        raise InvalidArgument(
            f"the credential helper {program} cannot be started: {error.strerror}"
        ) from error
    return helper_answer(program, done.returncode, done.stdout)

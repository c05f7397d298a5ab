"""`covey system install`: what a host needs beside Covey's Python packages."""

import subprocess
import sys
from pathlib import Path

import click
from click import echo

from cli.options import example
from covey.errors import FailedPrecondition
from covey.io import debian_package
from covey.io.linux import require_linux

_HERE = Path(__file__).resolve()
# Those of an installed package, and of a checkout.
_FOLDERS = (_HERE.parents[3] / "covey" / "deploy", _HERE.parents[3] / "deploy")
_UNIT = "coveyd.service"
_DEFAULT_PATH = "/usr/local/bin/coveyd"


def deploy_file(name: str) -> Path:
    """The path of a file of `deploy/`."""
    found = next((folder / name for folder in _FOLDERS if (folder / name).exists()), None)
    if found is None:
        raise FailedPrecondition(
            f"this installation of Covey is not complete: {name} is missing; install it again"
        )
    return found


def unit_text(coveyd: Path) -> str:
    """The systemd unit that starts this coveyd."""
    return deploy_file(_UNIT).read_text().replace(_DEFAULT_PATH, str(coveyd))


@click.command(epilog=example("covey system install", "covey system install --force"))
@click.option(
    "--unit-dir",
    type=click.Path(path_type=Path, file_okay=False),
    default="/etc/systemd/system",
    show_default=True,
    help="Directory of the systemd units.",
)
@click.option("--force", is_flag=True, help="Replace a coveyd.service that differs from Covey's.")
def install(unit_dir: Path, force: bool) -> int:
    """Set up this host to run coveyd.

    Creates the systemd unit of coveyd, and lists the system packages that are missing. Nothing is started or
    installed. The Debian package needs neither, and brings its own unit.

    The exit code is 1 if packages are missing or too old.
    """
    require_linux(
        "covey system install", "run it on the host, or set that up from here with `covey node add`"
    )
    unit = unit_dir / _UNIT
    if not debian_package.is_in_use():
        _write_unit(unit, unit_text(_coveyd()), force=force)
    elif unit.exists():
        echo(f"{unit} overrides the unit of the Debian package; remove it to use the packaged one")
    else:
        echo(f"{_UNIT} comes with the Debian package")
    script = deploy_file("install.sh")
    listed = subprocess.run(
        ["bash", str(script), "--list"], capture_output=True, text=True, timeout=60, check=False
    )
    if listed.returncode != 0:
        raise FailedPrecondition(f"this host cannot run Covey yet: {listed.stderr.strip()}")
    missing = listed.stdout.split()
    if missing:
        echo(f"missing packages: {', '.join(missing)}; install them with: bash {script}")
    echo("start coveyd with: systemctl daemon-reload && systemctl enable --now coveyd")
    return 1 if missing else 0


def _coveyd() -> Path:
    """The coveyd that was installed together with this command."""
    return Path(sys.executable).with_name("coveyd")


def _write_unit(unit: Path, text: str, *, force: bool) -> None:
    if unit.exists() and unit.read_text() == text:
        echo(f"{unit} is up to date")
        return
    if unit.exists() and not force:
        raise FailedPrecondition(
            f"{unit} differs from Covey's; keep your changes in `systemctl edit coveyd`, and use --force"
        )
    if not unit.parent.is_dir():
        raise FailedPrecondition(
            f"{unit.parent} does not exist: without systemd, have your service manager run {_coveyd()}"
        )
    try:
        unit.write_text(text)
    except PermissionError as error:
        raise FailedPrecondition(f"cannot write {unit}: run this command as root") from error
    echo(f"created {unit}")

"""Runs a section of the manual, in a network of its own from which nothing outside can be reached."""

import os
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from devcluster.paths import ClusterPaths
from tests.support.clusters import crashes, node_log
from tests.support.images.buildah import private_buildah
from tests.support.manual.examples import NAMES, foreign_images, replaced, restored
from tests.support.manual.sections import File, Section
from tests.support.manual.shown_output import not_printed
from tests.support.repository import ROOT
from tests.support.waiting import TIMEOUT_S

SECTION_TIMEOUT_S = 3 * TIMEOUT_S
TRANSCRIPTS = ROOT / "build/manual"
_ALONE = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
_NEXT = "\x1e"  # is printed before each command of the page


def _hidden(code: str) -> str:
    return f"{{ :\n{code}\n}} >&2"


def _lines(section: Section) -> Iterator[str]:
    settings = section.settings
    copied = len(settings.copy)
    for number, step in enumerate(section.steps):
        if number == copied:
            yield _hidden(settings.setup)
        if isinstance(step, File):
            name = shlex.quote(step.name)
            yield f"mkdir -p \"$(dirname {name})\"; cat >{name} <<'END_OF_FILE'\n{step.text}END_OF_FILE"
            continue
        yield from (_hidden(code) for start, code in settings.before.items() if step.typed.startswith(start))
        yield f"printf '{_NEXT}'"
        if step.typed.startswith(tuple(settings.fails)):
            yield f"if {{ {step.typed}\n}} 2>&1; then echo 'It should have failed.' >&2; exit 1; fi"
        else:
            yield f"{{ {step.typed}\n}} 2>&1 || exit"
    yield _hidden(settings.after)


def script_of(section: Section) -> str:
    """The section as shell code for a dev cluster. Raises if it names an image that the cluster lacks."""
    script = replaced("\n".join(_lines(section)), NAMES | dict(section.settings.replace))
    foreign = foreign_images(script, section.settings.own_images)
    assert not foreign, (
        f"{section.name}: for {foreign}, use an image of `examples.NAMES`, or set `own_images`"
    )
    for command in section.commands:
        assert "covey dev " not in command.typed or "--name first" in command.typed, "add `--name first`"
    return script


def _run_script(script: str, paths: ClusterPaths, folder: Path) -> tuple[int, str, str]:
    """The output goes to files, because a node that the script starts would keep a pipe open."""
    home, out, err = folder / "home", folder / "out", folder / "err"
    (home / "app").mkdir(parents=True)
    variables = os.environ | (private_buildah(folder) if "build" in script else {})
    variables |= {"PATH": f"{ROOT}/.venv/bin:{variables['PATH']}", "HOME": str(home), "CLUSTER": paths.name}
    with out.open("w") as stdout, err.open("w") as stderr:
        done = subprocess.run(
            [
                *_ALONE,
                "timeout",
                "--verbose",
                "--kill-after=10",
                str(SECTION_TIMEOUT_S),
                "bash",
                "-euc",
                script,
            ],
            cwd=home / "app",
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=stdout,
            stderr=stderr,
            check=False,
        )
    return done.returncode, out.read_text(errors="replace"), err.read_text(errors="replace")


def run(section: Section, paths: ClusterPaths, folder: Path) -> None:
    """Run a section, keep what it printed in `TRANSCRIPTS` in the form of a page, and check what the page shows."""
    ours = {"--name first": f"--name {paths.name}"} if section.makes_its_cluster else {}
    check_logs = f"{sys.executable} -P {node_log.__file__} {paths.root}/{crashes.DEV_LOGS} >&2"
    script = replaced(script_of(section), ours).replace("covey dev down", f"{check_logs} && covey dev down")
    connect = "" if section.makes_its_cluster else 'eval "$(dev env)"'
    code, out, err = _run_script(
        f". {Path(__file__).with_name('shell.sh')}\n{connect}\n{script}", paths, folder
    )

    names = NAMES | dict(section.settings.replace) | ours
    written = "\n".join(_lines(section))
    used = {name: real for name, real in names.items() if name in written or name[0].isdigit()}
    outputs = list(zip(section.commands, out.split(_NEXT)[1:], strict=False))
    transcript = "".join(f"$ {command.typed}\n{restored(output, used)}" for command, output in outputs)
    TRANSCRIPTS.mkdir(parents=True, exist_ok=True)
    (TRANSCRIPTS / f"{section.name}.txt").write_text(transcript)
    assert code == 0, f"{transcript}\n--- exit code {code}; the test's own code printed:\n{err}"
    assert len(outputs) == len(section.commands), f"{transcript}\n--- the shell ended early"
    wrong = [
        f"`{command.typed}` did not print: {line}"
        for command, output in outputs
        for line in not_printed(replaced(command.shown, names), output, section.settings.varies)
    ]
    assert not wrong, "\n".join([transcript, *wrong])

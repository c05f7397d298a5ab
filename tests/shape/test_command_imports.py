"""The `covey` command starts fast, because it imports only what it needs."""

import subprocess
import sys
from pathlib import Path

_FOR_CALLS = {"asyncio", "google.protobuf", "grpc", "msgspec"}
_FOR_OTHER_COMMANDS = {
    "aiohttp",
    "cli.converge",
    "cli.service_options",
    "covey.client.certificate_files",
    "covey.client.ssh_tunnel",
    "cli.compose",
    "cli.undo",
    "covey.derived.known_copies",
    "covey.docker_json",
    "covey.identity",
    "covey.io.logs",
    "covey.images.registry",
    "covey.model.backups",
    "covey.model.templates.template",
    "covey.wording.hidden_values",
    "cronsim",
    "cryptography",
    "devcluster.commands",
    "prometheus_client",
    "rich",
    "yaml",
}
_PLAIN = (
    *("service ls", "service ps web", "service inspect web", "node ls", "network ls", "stack ls", "info"),
    *("ps", "exec web true", "logs web"),
)
_SCRIPT = """
import sys
from cli.app import run_command

for words in sys.argv[1:]:
    run_command(["--host", "unix:///nonexistent/covey.sock", *words.split()])
    print("imported:", *sys.modules)
"""
_COMPLETING = """
import sys
import click
from cli.app import covey
from cli.completion.shells import completer

def complete(command, words):
    assert completer(covey, "zsh").get_completions(words, "--"), words
    assert "grpc" not in sys.modules, words
    print(*words)
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            complete(command.get_command(context, name), [*words, name])

complete(covey, [])
"""


def _imported(*commands: str) -> list[set[str]]:
    """Run commands in one process, and return the modules that are there after each one."""
    script = [sys.executable, "-c", _SCRIPT, *commands]
    done = subprocess.run(script, capture_output=True, text=True, timeout=60)
    lines = [set(line.split()) for line in done.stdout.splitlines() if line.startswith("imported:")]
    assert len(lines) == len(commands), done.stderr
    return lines


def test_completing_an_option_loads_no_grpc() -> None:
    done = subprocess.run([sys.executable, "-c", _COMPLETING], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    assert "service create" in done.stdout.splitlines()


def test_plain_commands_import_only_what_they_need() -> None:
    _, for_help, *for_plain = _imported("completion zsh", "--help", *_PLAIN)
    assert not sorted(for_help & (_FOR_CALLS | _FOR_OTHER_COMMANDS)), "--help"
    for words, imported in zip(_PLAIN, for_plain, strict=True):
        assert imported >= _FOR_CALLS, words
        assert not sorted(imported & _FOR_OTHER_COMMANDS), f"{words}: import these where they are used"


def test_a_deploy_imports_neither_builders_nor_displays_that_it_does_not_use(tmp_path: Path) -> None:
    (file := tmp_path / "stack.yml").write_text("services: {web: {image: localhost/web}}")
    (imported,) = _imported(f"stack deploy --detach -c {file} app")
    assert imported >= _FOR_CALLS
    assert not imported & {"cli.deploy.remove", "cli.deploy.wait", "covey.builds", "rich", "zoneinfo"}


def test_a_build_imports_nothing_for_volumes_or_terminals() -> None:
    (imported,) = _imported("build --help")
    assert "covey.builds.builder" in imported
    assert not imported & {"covey.client.volume_moves", "rich"}

"""`covey completion`: the script that makes a shell complete `covey`."""

import click

from ..app import covey
from ..completion.shells import SHELLS, completer


# Without `options.example`, whose imports each new shell would wait for.
@click.command(
    epilog="""\b
Examples:
  source <(covey completion bash)   # in ~/.bashrc
  source <(covey completion zsh)    # in ~/.zshrc, after compinit
  covey completion fish | source    # in ~/.config/fish/config.fish"""
)
@click.argument("shell", type=click.Choice(list(SHELLS)), metavar="|".join(SHELLS))
def completion(shell: str) -> None:
    """Print the script for Tab completion in bash, zsh or fish.

    Tab then completes commands, options, and the names of services, nodes, stacks, networks, secrets, configs and
    containers. The Debian package installs these scripts itself.
    """
    click.echo(completer(covey, shell).source(), nl=False)

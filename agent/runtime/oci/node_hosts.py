"""The /etc/hosts of a container on the node's network, which includes the node's own."""

from pathlib import Path

NODE_HOSTS = Path("/etc/hosts")


def with_node_hosts(before: str, after: str) -> str:
    """Put the node's file between two texts. A name keeps only the addresses of the first part that has it."""
    try:
        of_node = NODE_HOSTS.read_text(errors="replace")
    except FileNotFoundError:
        of_node = ""
    lines, defined = list[str](), set[str]()
    for text in (before, of_node, after):
        earlier = frozenset(defined)
        for line in text.splitlines():
            address, *names = line.partition("#")[0].split() or [""]
            new = [name for name in names if name.lower() not in earlier]
            defined.update(name.lower() for name in new)
            if new == names:
                lines.append(line)
            elif new:
                lines.append(f"{address}\t{' '.join(new)}")
    return "".join(f"{line}\n" for line in lines)

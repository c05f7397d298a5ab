"""This machine's Redis, used like the public image `redis`. `FIRST_START` has commands for a temporary server."""

from devcluster.images import oci_layout
from tests.support.data import database_image

DATA = "/data"
_ENTRY_POINT = f"""{database_image.START}
become {database_image.USER} {DATA} "$@"
if [ -z "$(ls)" ]; then
    "$@" --port 0 --unixsocket first --requirepass '' &
    until redis-cli -s first ping 2>/dev/null; do kill -0 $!; sleep 0.1; done
    printf '%s\\n' "${{FIRST_START:-}}" 'shutdown save' | redis-cli -s first
    wait $!
    sleep "${{FIRST_START_S:-0}}"
fi
exec "$@"
"""


def like_official() -> oci_layout.Image:
    programs = database_image.programs("/usr/bin/redis-cli", "/usr/bin/redis-check-rdb")
    own = (oci_layout.directory(DATA[1:]), oci_layout.symlink("usr/bin/redis-server", "redis-check-rdb"))
    layers = (oci_layout.busybox_layer(), programs, own, database_image.entry_point(_ENTRY_POINT))
    return oci_layout.Image(layers, database_image.config(DATA, "redis-server"))

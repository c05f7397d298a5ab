"""A program with an SQLite database. It is not root, keeps its file open, and runs `FIRST_START` if there is none."""

from devcluster.images import oci_layout
from tests.support.data import database_image

DATA = "/data"
_ENTRY_POINT = f"""{database_image.START}
become {database_image.USER} {DATA} "$@"
trap 'exit 0' TERM
sleep "${{FIRST_START_S:-0}}"
[ -e "$1" ] || sqlite3 -bail "$1" "${{FIRST_START:-}}"
{{ echo 'SELECT count(*) FROM sqlite_master;'; sleep 86400; }} | sqlite3 -cmd '.timeout 60000' "$1" &
wait
"""


def like_official() -> oci_layout.Image:
    layers = (
        oci_layout.busybox_layer(),
        (*database_image.programs("/usr/bin/sqlite3"), oci_layout.directory(DATA[1:])),
        database_image.entry_point(_ENTRY_POINT),
    )
    return oci_layout.Image(layers, database_image.config(DATA, f"{DATA}/app.db"))

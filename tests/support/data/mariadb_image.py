"""This machine's MariaDB, used like the public image `mariadb`.

At the first start, a temporary server without a port gets the passwords, and a user `healthcheck`, whose random password
is kept in the data directory.
"""

from pathlib import Path

from devcluster.images import oci_layout
from tests.support.data import database_image
from tests.support.data.database_image import USER

DATA = "/var/lib/mysql"
HEALTH = f"mariadb --defaults-extra-file={DATA}/.my-healthcheck.cnf --protocol=tcp -h 127.0.0.1 -e 'SELECT 1'"
_SETTINGS = f"""[client-server]
socket=/var/lib/mysqld/socket
[mariadbd]
datadir={DATA}
skip-name-resolve
innodb-log-file-size=32M
innodb-buffer-pool-size=64M
innodb-flush-log-at-trx-commit=2
innodb-use-native-aio=0
max-allowed-packet=2M
"""
_ENTRY_POINT = rf"""{database_image.START}
become {USER} {DATA} "$@"
either() {{ setting "MARIADB_$1" "$(setting "MYSQL_$1")"; }}
quoted() {{ printf "'%s'" "$(printf %s "$1" | sed "s/['\\\\]/\\\\&/g")"; }}
random() {{ od -An -N12 -tx1 /dev/urandom | tr -d ' '; }}
if [ ! -d {DATA}/mysql ]; then
    mariadb-install-db --rpm --auth-root-authentication-method=normal --skip-test-db --skip-name-resolve --debug-no-sync
    "$@" --skip-networking &
    until mariadb -u root -e 'SELECT 1' 2>/dev/null; do kill -0 $!; sleep 0.1; done
    sleep "${{FIRST_START_S:-0}}"
    root=$(either ROOT_PASSWORD) user=$(either USER) database=$(either DATABASE) health=$(random)
    [ -z "${{MARIADB_RANDOM_ROOT_PASSWORD:-}}" ] || root=$(random)
    printf '[mariadb-client]\nuser=healthcheck\npassword=%s\n' "$health" >{DATA}/.my-healthcheck.cnf
    {{
        echo "DROP USER IF EXISTS root@'127.0.0.1', root@'::1';"
        printf '%s\n' "SET PASSWORD FOR root@localhost = PASSWORD($(quoted "$root"));"
        printf '%s\n' "CREATE USER root@'%' IDENTIFIED BY $(quoted "$root"); GRANT ALL ON *.* TO root@'%';"
        for host in 127.0.0.1 ::1 localhost; do echo "CREATE USER healthcheck@'$host' IDENTIFIED BY '$health';"; done
        [ -z "$database" ] || echo "CREATE DATABASE $database; USE $database;"
        [ -z "$user" ] ||
            printf '%s\n' "GRANT ALL ON $database.* TO $user@'%' IDENTIFIED BY $(quoted "$(either PASSWORD)");"
    }} | mariadb -u root
    sleep "${{FIRST_START_S:-0}}"
    printf '%s\n' "${{FIRST_START:-}}" | MYSQL_PWD=$root mariadb -u root $database
    kill $!
    wait $!
fi
exec "$@"
"""


def like_official() -> oci_layout.Image:
    share = next(each for each in map(Path, ("/usr/share/mariadb", "/usr/share/mysql")) if each.exists())
    files = [*share.glob("*.sql"), share / "english/errmsg.sys", Path("/usr/bin/mariadb-install-db")]
    folders = sorted({parent for each in files for parent in each.parents} - {Path("/")})
    own = (
        *(oci_layout.directory(str(each)[1:]) for each in (*folders, "/var/lib")),
        *(oci_layout.directory(each, 0o755, USER, USER) for each in (DATA[1:], "var/lib/mysqld")),
        *(oci_layout.copied(str(each)[1:], each) for each in files),
        oci_layout.text("etc/my.cnf", _SETTINGS),
    )
    clients = (f"/usr/bin/{each}" for each in ("mariadb", "mariadb-dump", "my_print_defaults"))
    layers = (
        oci_layout.busybox_layer(),
        database_image.programs("/usr/sbin/mariadbd", *clients),
        own,
        database_image.entry_point(_ENTRY_POINT),
        database_image.dash(),
    )
    return oci_layout.Image(layers, database_image.config(DATA, "mariadbd"))

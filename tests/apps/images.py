"""Stand-ins for the official images that the samples name: Debian's programs, with the official paths and variables.

They are loaded into the cluster under the official names, which services then prefer to Docker Hub. So the samples run
unchanged, but with the versions that Debian has.
"""

import tempfile
from functools import cache
from pathlib import Path

from devcluster.images import oci_layout
from devcluster.images.oci_layout import Image
from tests.apps import debian_packages
from tests.apps.app_cluster import AppCluster
from tests.support.data import mariadb_image, postgres_image, redis_image

_PATH = "PATH=/usr/local/bin:/usr/sbin:/usr/bin"
_NGINX_CONF = """user www-data;
worker_processes auto;
error_log stderr notice;
events {}
http {
    include mime.types;
    access_log /dev/stdout;
    include conf.d/*.conf;
}
"""
_PYTHON_SETUP = """
ln -s python3 /usr/bin/python
cd /usr/lib/python3/dist-packages
rm -rf django/contrib/admin django/contrib/gis django/contrib/*/locale django/conf/locale/[!e_]* ephem*
printf 'Metadata-Version: 1.1\\nName: psycopg2-binary\\nVersion: 2.9\\n' >psycopg2_binary-2.9.egg-info
# Before 5.3.2, kombu drops a job that Redis hands to a stopping worker. Read that reply, as later versions do.
# Before 5.4, it may stop polling for good once it has reconnected to Redis. Keep polling.
if [ -e kombu-5.2.* ]; then
    sed -i '/^        self._closing = True/a\\
        with __import__("contextlib").suppress(Empty): self._in_poll and self._brpop_read()' kombu/transport/redis.py
    sed -i 's/loop.on_tick.remove(on_poll_start)/pass/' kombu/transport/redis.py
fi
python -m compileall -q --invalidation-mode unchecked-hash -f /usr/lib/python3*
"""
_WORDPRESS_SETUP = """
mkdir -p /usr/src /var/www/html
find -L /usr/share/wordpress -type l -exec rm {} +
cp -rL /usr/share/wordpress /usr/src/wordpress
rm -rf /usr/share/wordpress /usr/lib/file
ln -sf /usr/bin/php[0-9]* /usr/bin/php
ln -s /usr/sbin/php-fpm* /usr/local/bin/php-fpm
cd /etc/php/*/fpm
printf 'extension=%s\\n' mysqlnd mysqli ctype fileinfo xml >php.ini
echo zend_extension=opcache >>php.ini
printf '%s\\n' '[global]' daemonize=no error_log=/proc/self/fd/2 '[www]' user=www-data group=www-data listen=9000 \\
    pm=static pm.max_children=3 clear_env=no catch_workers_output=yes >php-fpm.conf
"""
_WORDPRESS_START = """#!/bin/sh
set -eu
if [ ! -e index.php ]; then
    cp -r /usr/src/wordpress/. .
    chown -R www-data:www-data .
fi
exec "$@"
"""
_WP_CONFIG = """<?php
foreach (['DB_HOST', 'DB_NAME', 'DB_USER', 'DB_PASSWORD'] as $name) {
    $file = getenv("WORDPRESS_{$name}_FILE");
    define($name, $file ? rtrim(file_get_contents($file), "\\r\\n") : getenv("WORDPRESS_$name"));
}
define('WP_HTTP_BLOCK_EXTERNAL', true);
define('DISABLE_WP_CRON', true);
if (($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '') === 'https') $_SERVER['HTTPS'] = 'on';
$table_prefix = 'wp_';
require_once ABSPATH . 'wp-settings.php';
"""


def nginx() -> Image:
    own = (oci_layout.text("etc/nginx/nginx.conf", _NGINX_CONF),)
    config: dict[str, object] = {
        "Cmd": ["nginx", "-g", "daemon off;"],
        "Env": [_PATH],
        "StopSignal": "SIGQUIT",
    }
    return Image((debian_packages.layer("nginx curl"), own), config)


@cache
def python() -> Image:
    """It has the shop's requirements already, so `pip install` only checks them."""
    packages = "python3-django python3-celery celery python3-redis python3-psycopg2 gunicorn python3-pip"
    variables = [_PATH, "PIP_NO_INDEX=1", "PIP_BREAK_SYSTEM_PACKAGES=1"]
    return Image((debian_packages.layer(packages, _PYTHON_SETUP),), {"Cmd": ["python3"], "Env": variables})


def wordpress() -> Image:
    site = "wordpress wordpress-theme-twentytwentythree php-getid3"
    own = (
        oci_layout.text("usr/local/bin/docker-entrypoint.sh", _WORDPRESS_START, 0o755),
        oci_layout.text("usr/src/wordpress/wp-config.php", _WP_CONFIG),
    )
    config: dict[str, object] = {
        "Entrypoint": ["docker-entrypoint.sh"],
        "Cmd": ["php-fpm"],
        "Env": [_PATH],
        "WorkingDir": "/var/www/html",
        "StopSignal": "SIGQUIT",
    }
    return Image((debian_packages.layer("php-fpm php-mysql php-xml", _WORDPRESS_SETUP, site), own), config)


def wordpress_on_port_80() -> Image:
    """PHP's own web server stands in for Apache."""
    plain = wordpress()
    serve = ["sh", "-c", "exec php -c /etc/php/*/fpm/php.ini -S 0.0.0.0:80"]
    variables = [_PATH, "PHP_CLI_SERVER_WORKERS=3"]
    return Image(plain.layers, {**plain.config, "Cmd": serve, "Env": variables, "StopSignal": "SIGKILL"})


def etcd() -> Image:
    return Image((debian_packages.layer("etcd-server etcd-client"),), {"Cmd": ["etcd"], "Env": [_PATH]})


def nats() -> Image:
    """The official entry point takes options for the server, or another command."""
    start = ["sh", "-c", 'case $1 in -*) set -- nats-server "$@"; esac; exec "$@"', "sh"]
    return Image((debian_packages.layer("nats-server"),), {"Entrypoint": start, "Env": [_PATH]})


def mariadb() -> Image:
    plain = mariadb_image.like_official()
    check = oci_layout.text("bin/healthcheck.sh", f"#!/bin/sh\nexec {mariadb_image.HEALTH}\n", 0o755)
    return Image((*plain.layers, (check,)), plain.config)


def redis() -> Image:
    """The official image is compiled to accept clients of other containers without a password."""
    plain = redis_image.like_official()
    start = [
        "sh",
        "-c",
        '[ "$1" = redis-server ] || exec "$@"; exec /bin/entry-point "$@" --protected-mode no',
        "sh",
    ]
    return Image(plain.layers, {**plain.config, "Entrypoint": start})


STAND_INS = {
    "mariadb:11": mariadb,
    "nats:2-alpine": nats,
    "nginx:stable": nginx,
    "postgres:17": postgres_image.like_official,
    "python:3.13-slim": python,
    "quay.io/coreos/etcd:v3.5.21": etcd,
    "redis:7": redis,
    "wordpress:7": wordpress_on_port_80,
    "wordpress:7-fpm": wordpress,
}


def load(dev: AppCluster, name: str, image: Image) -> None:
    with tempfile.TemporaryDirectory() as folder:
        oci_layout.write(image, Path(folder), compression=0)
        dev.covey("image", "load", "-i", folder, "--tag", name, timeout_s=600)

# A blog: nginx, WordPress under php-fpm, and MariaDB. In this folder:
#
#   mkdir -m 700 secrets
#   openssl rand -hex 24 > secrets/db_password
#   openssl rand -hex 24 > secrets/db_root_password
#   BLOG_HOST=blog.example.com covey compose up -d
#
# Then open the site at once: its first visitor chooses the administrator's password.
name: blog

services:
  nginx:
    image: nginx:stable
    restart: unless-stopped
    configs: [{source: nginx, target: /etc/nginx/conf.d/default.conf}]
    volumes: ["html:/var/www/html:ro"]
    depends_on: {wordpress: {condition: service_healthy}}
    x-route: ${BLOG_HOST:-blog.localhost}=80

  wordpress:
    image: wordpress:7-fpm
    restart: unless-stopped
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ["html:/var/www/html"]
    depends_on: {db: {condition: service_healthy}}
    healthcheck:
      test: [CMD, php, -r, "exit(fsockopen('127.0.0.1', 9000) ? 0 : 1);"]
      start_period: 2m
      start_interval: 2s

  db:
    image: mariadb:11
    restart: unless-stopped
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD_FILE: /run/secrets/db_password
      MARIADB_ROOT_PASSWORD_FILE: /run/secrets/db_root_password
    secrets: [db_password, db_root_password]
    volumes: ["db:/var/lib/mysql"]
    healthcheck: {test: healthcheck.sh --connect --innodb_initialized, start_period: 5m, start_interval: 2s}
    stop_grace_period: 1m

volumes:
  db:
  html:

configs:
  nginx: {file: nginx.conf}

secrets:
  db_password: {file: secrets/db_password}
  db_root_password: {file: secrets/db_root_password}

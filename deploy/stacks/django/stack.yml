# A shop: nginx, Django, Celery, Redis and PostgreSQL. docs/how-to/run-a-web-application.md sets it up and explains it.
#
#   covey build -t shop:1 app
#   RELEASE=1 covey stack deploy -c stack.yml shop
x-app: &app
  image: shop:${RELEASE:-1}
  environment:
    DB_HOST: db
    SHOP_HOST: ${SHOP_HOST:-shop.localhost}
  secrets: [db_login, django_key]

x-after-migration: &after-migration
  migrate: {condition: service_completed_successfully}
  redis: {condition: service_healthy}

x-rolling: &rolling
  update_config: {order: start-first, failure_action: rollback, monitor: 15s}
  rollback_config: {order: start-first}

services:
  nginx:
    image: nginx:stable
    configs: [{source: nginx, target: /etc/nginx/conf.d/default.conf}]
    volumes: ["uploads:/srv/uploads:ro"]
    x-volume-sharing: shared
    depends_on: [web]
    healthcheck: {test: "curl -fsS http://127.0.0.1/nginx-health", interval: 10s, start_period: 30s, start_interval: 1s}
    x-route: ${SHOP_HOST:-shop.localhost}=80
    x-update-max-errors: 5%,watch=30s  # also rolls back a release that changes only web
    x-drain-time: 45s  # longer than the longest request
    deploy:
      <<: *rolling
      replicas: 2

  web:
    <<: *app
    # --keep-alive is longer than keepalive_timeout in nginx.conf, so it is always nginx that closes a connection.
    command: gunicorn shop.wsgi --bind 0.0.0.0:8000 --threads 16 --keep-alive 75
    volumes: ["uploads:/srv/uploads"]
    x-volume-sharing: shared  # all replicas use the same files, so they run on the volume's node
    depends_on: *after-migration
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/health')"]
      interval: 5s
      timeout: 10s
      start_period: 30s
      start_interval: 2s
    x-drain-time: 45s  # longer than keepalive_time + keepalive_timeout in nginx.conf + the longest request
    x-backup: "@daily keep-daily=14"
    deploy:
      <<: *rolling
      replicas: 2
      resources: {limits: {memory: 256M}}

  worker:
    <<: *app
    command: celery --app shop.tasks worker --concurrency 4 --without-mingle --without-gossip
    depends_on: *after-migration
    healthcheck: {test: test -e /tmp/ready, interval: 10s, start_period: 1m, start_interval: 2s}
    stop_grace_period: 2m  # longer than the longest job: after SIGTERM, Celery finishes those that it has begun
    deploy: *rolling

  migrate:
    <<: *app
    command: sh -c "python create_login.py && python -m django migrate"
    secrets: [db_login, django_key, postgres_password]
    depends_on: {db: {condition: service_healthy}}
    deploy:
      mode: replicated-job
      restart_policy: {condition: none}

  db:
    image: postgres:17
    environment: {POSTGRES_DB: shop, POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password}
    secrets: [postgres_password]  # not db_login: a change of that secret must not restart the database
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, interval: 10s, start_period: 5m, start_interval: 1s}
    stop_grace_period: 1m
    x-backup: "@daily keep-daily=14"
    x-backup-database: postgres

  redis:
    image: redis:7
    command: redis-server --appendonly yes
    volumes: ["redis:/data"]
    healthcheck: {test: redis-cli ping | grep PONG, interval: 10s, start_period: 1m, start_interval: 1s}

volumes:
  db:
  redis:
  uploads:

configs:
  nginx: {file: nginx.conf}

secrets:
  db_login: {file: secrets/db_login}  # USER:PASSWORD
  django_key: {file: secrets/django_key}
  postgres_password: {file: secrets/postgres_password}

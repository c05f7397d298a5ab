# Redis with its data in an anonymous volume, and a step that must succeed before the server starts.
services:
  redis:
    image: local/redis:1
    container_name: redis
    command: redis-server --appendonly yes --protected-mode no
    environment: {RELEASE: "${RELEASE:-1}"}
    volumes: [/data]
    ports: ["6379:6379"]
    healthcheck: {test: redis-cli ping, interval: 1s, retries: 100}
    restart: always
  seed:
    image: local/redis:1
    entrypoint: [redis-cli, -h, redis]
    command: setnx visits 100
    depends_on:
      redis: {condition: service_healthy}
  web:
    image: local/server:1
    hostname: web1
    depends_on:
      seed: {condition: service_completed_successfully}

# An application that is built here, and PostgreSQL with a secret and a named volume.
services:
  app:
    build:
      context: app
      args: {RELEASE: "${RELEASE:-1}"}
    ports: ["8080:8000"]
    secrets: [password]
    depends_on:
      db: {condition: service_healthy}
  db:
    image: local/postgres:1
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/password
      FIRST_START: CREATE TABLE guests (name text)
      RELEASE: "${RELEASE:-1}"
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: {test: pg_isready -h 127.0.0.1 -U postgres, interval: 1s, retries: 100}
    restart: always
volumes:
  data:
secrets:
  password: {file: password.txt}

# A proxy in front of replicas that only it can reach.
services:
  proxy:
    image: local/server:1
    command: nc -ll -p 80 -e nc web 80
    stop_signal: SIGKILL
    ports: ["8080:80"]
    networks: [front, back]
    depends_on: [web]
    restart: unless-stopped
  web:
    image: local/server:1
    environment: {RELEASE: "${RELEASE:-1}"}
    expose: [80]
    volumes: ["./site:/www/site:ro", "./logs:/logs"]
    configs: [{source: release, target: /www/release}]
    networks: [back]
    deploy:
      resources: {limits: {memory: 64M, cpus: "0.5"}}
networks:
  front: {driver: bridge}
  back: {internal: true}
configs:
  release: {content: "release ${RELEASE:-1}"}

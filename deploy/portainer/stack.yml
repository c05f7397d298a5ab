# Portainer, which shows and manages the cluster it runs on, with the containers of each node.
#
#   covey secret create portainer_admin_password FILE
#   PORTAINER_NODE=m1 covey stack deploy -c deploy/portainer/stack.yml portainer
#
# The node m1 then keeps its data. See docs/how-to/use-docker-clients.md.
services:
  agent:
    image: portainer/agent:${PORTAINER_VERSION:-2.39.3}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
    networks: [agents]
    deploy: {mode: global}

  portainer:
    image: portainer/portainer-ce:${PORTAINER_VERSION:-2.39.3}
    command:
      - -H
      - tcp://tasks.agent:9001
      - --tlsskipverify
      - --admin-password-file=/run/secrets/portainer_admin_password
    secrets: [portainer_admin_password]
    ports: ["9443:9443"]
    volumes: ["data:/data"]
    networks: [agents]
    deploy:
      placement: {constraints: ["node.hostname==${PORTAINER_NODE:?name the node that shall keep the data of Portainer}"]}

networks:
  agents:

volumes:
  data:

secrets:
  portainer_admin_password: {external: true}

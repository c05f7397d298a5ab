name: hello
services:
  web:
    build: .
    ports: ["3000:80"]
    depends_on: [db]
    deploy: {replicas: 3}
  db:
    image: 10.77.0.2:5000/demo/redis:1
    volumes: [data:/data]
    deploy: {placement: {constraints: [node.role == manager]}}
volumes:
  data:

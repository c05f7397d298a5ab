name: hello
services:
  web:
    build: .
    ports: ["3000:80"]
    depends_on: [db]
  db:
    image: 10.77.0.2:5000/demo/redis:1
    volumes: [data:/data]
volumes:
  data:

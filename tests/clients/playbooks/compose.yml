- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_compose_v2:
        project_name: site
        state: "{{ state }}"
        wait: true
        remove_volumes: true
        definition:
          services:
            web: {image: "{{ image }}", ports: ["8080:80"], volumes: ["files:/files"], restart: always}
          volumes: {files: {}}

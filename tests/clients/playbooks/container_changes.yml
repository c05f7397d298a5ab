# What Ansible changes in the running containers of containers.yml. Of the loop, only the first pass changes something.
- hosts: localhost
  gather_facts: false
  tasks:
    - community.docker.docker_container:
        name: plain
        restart_policy: always
        networks: [{name: back, aliases: [later]}]
        networks_cli_compatible: false
      loop: [first, second]
      register: result
      failed_when: result is failed or (item == "second" and result is changed)
    - community.docker.docker_container: {name: full, memory: 128M, paused: true}
    - community.docker.docker_container: {name: full, paused: false}

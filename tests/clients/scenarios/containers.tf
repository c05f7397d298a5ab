# The provider replaces a container if one of its settings does not read back as it was sent.
terraform {
  required_providers {
    docker = { source = "kreuzwerker/docker" }
  }
}

variable "image" {}
variable "checked_image" {}
variable "restart" { default = "unless-stopped" }

resource "docker_image" "server" {
  name         = var.image
  keep_locally = true
}

resource "docker_image" "checked" {
  name         = var.checked_image
  keep_locally = true
}

resource "docker_network" "front" { name = "front" }

resource "docker_network" "back" {
  name   = "back"
  driver = "bridge"
}

resource "docker_volume" "files" { name = "files" }

resource "docker_container" "plain" {
  name  = "plain"
  image = docker_image.server.image_id
}

resource "docker_container" "full" {
  name    = "full"
  image   = docker_image.server.image_id
  restart = var.restart
  env     = ["A=b"]
  tmpfs   = { "/scratch" = "size=1m" }
  labels {
    label = "a"
    value = "b"
  }
  networks_advanced {
    name    = docker_network.front.name
    aliases = ["www"]
  }
  networks_advanced { name = docker_network.back.id }
  ports {
    internal = 80
    external = 8080
  }
  ports { internal = 81 }
  ports {
    internal = 82
    external = 8082
    ip       = "127.0.0.1"
    protocol = "udp"
  }
  volumes {
    volume_name    = docker_volume.files.name
    container_path = "/files"
  }
  volumes {
    host_path      = abspath(path.root)
    container_path = "/folder"
    read_only      = true
  }
  upload {
    file    = "/www/uploaded"
    content = "before the start"
  }
}

resource "docker_container" "checked" {
  name            = "checked"
  image           = docker_image.checked.image_id
  wait            = true
  restart         = "on-failure"
  max_retry_count = 3
  networks_advanced { name = docker_network.front.name }
  mounts {
    type   = "volume"
    source = docker_volume.files.name
    target = "/files"
  }
}

resource "docker_container" "job" {
  name     = "job"
  image    = docker_image.server.image_id
  command  = ["echo", "done"]
  must_run = false
  attach   = true
  logs     = true
}

output "job" { value = docker_container.job.container_logs }

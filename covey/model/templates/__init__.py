"""What is filled in for each task: templates in its spec and files, and secrets in its environment.

* `template`: templates such as `web-{{.Task.Slot}}`.
* `expansion`: fills them in, in the host name, environment and mounts.
* `file_template`: templates in the data of secrets and configs.
* `secret_variables`: secrets as environment variables.
* `credentials`: recognizes credentials by their names.
"""

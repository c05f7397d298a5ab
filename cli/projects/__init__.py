"""What `covey compose` does with the project of a folder, which it runs as a stack.

`project` finds the files and the stack. `up`, `run` and `down` build on `cli.deploy`. `data` keeps anonymous
volumes and folders with their services, and `order` stops clients before their servers. `watch` brings changes of local
files into the tasks.
"""

"""Calls of people and programs to this node: commands in containers, their files, and its volumes and images.

A call is a stream each way (`proto/covey/v1/node_calls.proto`). It comes by the agent's own socket
(`agent/local_server.py`), or from a manager that holds it for somebody: then the agent dials that manager.

* `received_call`: one call, as the operations see it.
* `call_server`: finds the operation that a call asks for, and runs it.
* `call_answerer`: dials the managers that hold calls.
* `operations`: all operations, by the name of their field in `NodeCallRequest`. Each `*_operations` has those of one
  subject: `archive` (`cp`), `exec`, `usage` (`stats`), `port` (`port-forward`), `start` (`compose watch`),
  `volume`, `standby`, `image`, `blob` and `tunnel`.
* `disk_usage` measures what takes space, for `system df` and for the conditions of disks.
* `dumps` makes and loads dumps, after `first_start` if a command does it. `folder_copy` copies a folder into a volume.

To add one: a message in the protos, and an asynchronous generator that takes a `ReceivedCall` and yields responses. It
ends when the call does: clean up in a `finally`. The errors that it raises reach the caller as they are.
"""

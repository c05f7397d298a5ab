"""Passes calls of people on to the agents of nodes (`proto/covey/v1/node_calls.proto`).

The manager that was called holds the call. It asks the leader to tell the agent, which then dials this manager. From then
on the leader has no part in it, so an election ends no call.

* `node_call_server`: the calls that this manager holds.
"""

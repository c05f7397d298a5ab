"""The top-level commands that concern the host on which they run.

They talk to its coveyd, so they work without a cluster. `membership` has `init`, `join`, `leave`, `info`, `version` and
`join-token`; `autolock` has `unlock` and `unlock-key`.
"""

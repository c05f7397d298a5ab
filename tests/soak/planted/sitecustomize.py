"""Python runs this first if its folder is on PYTHONPATH. It plants a leak in the agent of the node m2.

Each `exec` there leaves memory, a descriptor, a thread and a task behind. A soak that does not find all four has failed.
"""

import os
import sys

if "agent" in sys.orig_argv and os.uname().nodename == "m2":
    import asyncio
    import threading

    from agent.calls.exec_operations import ExecOperations

    _kept = list[object]()
    _exec = ExecOperations.exec

    def _leaking_exec(*arguments: object) -> object:
        thread = threading.Thread(target=threading.Event().wait, daemon=True)
        thread.start()
        task = asyncio.create_task(asyncio.Event().wait())
        _kept.extend((os.urandom(4 << 20), os.open(os.devnull, os.O_RDONLY), task))
        return _exec(*arguments)

    ExecOperations.exec = _leaking_exec

"""HAProxy itself: its process (`haproxy_process`), and the socket by which it is changed (`runtime_api`).

`rings` follows its log, and `task_connections` aborts its connections to tasks that are gone.

Nothing here decides what is served. Only root can open the socket, and no key is written to a file.
"""

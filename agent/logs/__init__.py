"""Sends the output of containers to managers, for people who read logs.

conmon writes the output of each container to `STATE/containers/TASK/log`. A line has a timestamp, the stream, `F` for
the end of a line or `P` for a part of a long one, and the text. Older files are `log.1`, `log.2` and so on; they are
rotated by renaming. A manager asks for logs over the session (`LogSubscription`). The agent then opens a stream to it
(`LogBroker.PublishLogs`) and sends what is there, ordered by time. If the reader follows the logs, it continues with
new lines until the tasks have ended.

* `lines.py`: the format, joining of long lines, and which lines are selected.
* `cursors.py`: how far a reader has got, so that another subscription can go on there.
* `log_files.py`: reads a log's history and new lines, across rotations.
* `old_prefixes.py`: what a reader with `--since` can skip without reading it.
* `log_reader.py`: the logs of some containers, as one reader gets them.
* `log_publisher.py`: the streams to managers.
* `forwarding/`: the log drivers that send the same files to collectors.

No line is lost or sent twice at a rotation. Logs are read only if somebody asked for them, or a driver sends them.
Memory is limited however long a log or its lines are. A slow manager slows down the reading, never the container.
"""

"""Formats what people read in a terminal: tables, JSON, and the progress of a service.

The words that the dashboard shows too are in `covey.wording`.

All of it is pure, except for the displays of progress, which write through `screen`. The current time is an argument.
Tables are plain text with three spaces between columns. They are never cut to the width of the terminal, so `awk`
and `grep` see what people see.
"""

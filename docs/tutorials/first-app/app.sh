#!/bin/sh
visits=$(printf 'INCR visits\r\nQUIT\r\n' | nc db 6379 | tr -dc 0-9)
printf 'Content-Type: text/plain\r\n\r\n'
echo "Hello from $COVEY_TASK_NAME. This is visit $visits."

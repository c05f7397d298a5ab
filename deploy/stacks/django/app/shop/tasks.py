import socket
import time
from pathlib import Path

from celery import Celery, signals
from django.apps import apps

app = Celery("shop", broker="redis://redis:6379/0")
# A worker takes only the jobs that it can begin, and Redis keeps each until it is done.
app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1)
# A host that loses power closes no connection. Without keepalive, a worker would wait forever for its answer.
app.conf.broker_transport_options = {
    "socket_keepalive": True,
    "socket_keepalive_options": {socket.TCP_KEEPIDLE: 10, socket.TCP_KEEPINTVL: 5},
}


@signals.worker_ready.connect
def pass_health_check(**_):
    Path("/tmp/ready").touch()


@app.task
def send_invoice(order_id, seconds):
    time.sleep(seconds)
    apps.get_model("shop.Order").objects.filter(id=order_id).update(invoiced=True)

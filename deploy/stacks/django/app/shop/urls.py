"""The shop's pages. They need no login, and `?seconds=30` stands for slow work."""

import socket
import time
import uuid

from django.conf import settings
from django.core.files.base import ContentFile
from django.core.files.storage import default_storage
from django.http import JsonResponse
from django.urls import path
from django.views.decorators.http import require_POST

from .models import Order
from .tasks import send_invoice


def answer(**fields):
    return JsonResponse({"version": settings.VERSION, "replica": socket.gethostname(), **fields})


def seconds(request):
    return min(int(request.GET.get("seconds", 0)), 30)


def health(request):
    # No query: an unhealthy task is restarted, which does not help while the database is down.
    return answer()


def report(request):
    time.sleep(seconds(request))
    return answer(orders=Order.objects.count())


@require_POST
def order(request):
    created = Order.objects.create(item=request.POST["item"])
    send_invoice.delay(created.id, seconds(request))
    return answer(order=created.id)


@require_POST
def upload(request):
    name = default_storage.save(uuid.uuid4().hex, ContentFile(request.body))
    return answer(url=default_storage.url(name))


urlpatterns = [path("", report), path("health", health), path("order", order), path("upload", upload)]

import os
from pathlib import Path


def secret(name):
    return Path("/run/secrets", name).read_text().strip()


VERSION = "1"
SECRET_KEY = secret("django_key")
ALLOWED_HOSTS = [os.environ["SHOP_HOST"], "127.0.0.1"]
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.urls"
MEDIA_ROOT = "/srv/uploads"
MEDIA_URL = "/uploads/"
TIME_ZONE = "UTC"
USE_I18N = False

DB_HOST = os.environ["DB_HOST"]
DB_USER, DB_PASSWORD = secret("db_login").split(":", 1)
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": "shop",
        "HOST": DB_HOST,
        "USER": DB_USER,
        "PASSWORD": DB_PASSWORD,
        "CONN_MAX_AGE": 60,
        "CONN_HEALTH_CHECKS": True,
        "OPTIONS": {"keepalives_idle": 10, "keepalives_interval": 5},  # notices a host that has lost power
    }
}

# Without DEBUG, Django prints no errors by default, so a failed deploy could not show them.
LOGGING = {
    "version": 1,
    "disable_existing_loggers": False,
    "handlers": {"console": {"class": "logging.StreamHandler"}},
    "root": {"handlers": ["console"], "level": "WARNING"},
}

FROM python:3.13-slim
ENV DJANGO_SETTINGS_MODULE=shop.settings PYTHONUNBUFFERED=1
WORKDIR /app
COPY requirements.txt .
RUN pip install --no-cache-dir -r requirements.txt && mkdir -p /srv/uploads && chown www-data /srv/uploads
COPY . .
USER www-data

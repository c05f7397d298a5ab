FROM local/postgres:1
COPY guests /www/cgi-bin/
ARG RELEASE
RUN chmod +x /www/cgi-bin/guests && echo "release $RELEASE" >/www/release
STOPSIGNAL SIGKILL
ENTRYPOINT ["httpd", "-f", "-p", "8000", "-h", "/www"]

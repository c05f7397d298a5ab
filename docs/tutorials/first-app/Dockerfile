FROM 10.77.0.2:5000/demo/web:1
COPY --chmod=755 app.sh /www/cgi-bin/index.cgi

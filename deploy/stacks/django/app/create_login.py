"""Creates the database user that the secret `db_login` names, unless it exists.

All such users act as the role `shop`, which owns the tables. So an old and a new login work side by side.
"""

import psycopg2
from psycopg2.sql import SQL, Identifier
from shop.settings import DB_HOST, DB_PASSWORD, DB_USER, secret

admin = psycopg2.connect(host=DB_HOST, user="postgres", password=secret("postgres_password"))
with admin, admin.cursor() as cursor:
    cursor.execute("SELECT rolname FROM pg_roles")
    roles = {name for (name,) in cursor}
    if "shop" not in roles:
        cursor.execute("CREATE ROLE shop; ALTER DATABASE shop OWNER TO shop")
    if DB_USER not in roles:
        create = SQL("CREATE USER {0} PASSWORD %s IN ROLE shop; ALTER USER {0} SET role = shop")
        hashed = psycopg2.extensions.encrypt_password(DB_PASSWORD, DB_USER, admin, "scram-sha-256")
        cursor.execute(create.format(Identifier(DB_USER)), [hashed])

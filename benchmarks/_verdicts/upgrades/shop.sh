# The admin's own application: gunicorn in a virtual environment behind nginx with TLS, with PostgreSQL and Redis.
labels healthy packages='nginx postgresql redis-server python3-venv python3-gunicorn python3-psycopg2' later=postgresql-17
setup() {
    within 120 sql "CREATE USER shop PASSWORD '$PASSWORD'"
    sql 'CREATE DATABASE shop OWNER shop'
    as_shop "CREATE TABLE orders (item text); INSERT INTO orders VALUES ('kettle')"
    write /opt/shop/shop.py <<END
import psycopg2

def application(request, respond):
    page = "<title>Shop</title>"
    if item := request["QUERY_STRING"]:
        with psycopg2.connect(host="127.0.0.1", user="shop", password="$PASSWORD") as database:
            cursor = database.cursor()
            cursor.execute("INSERT INTO orders VALUES (%s); SELECT min(item) FROM orders", [item])
            page = f"{item} follows {cursor.fetchone()[0]}"
    respond("200 OK", [("Content-Type", "text/html")])
    return [page.encode()]
END
    make_environment
    useradd --system shop
    own_unit shop.service '[Unit]' After=postgresql.service '[Install]' WantedBy=multi-user.target '[Service]' User=shop Restart=on-failure \
        WorkingDirectory=/opt/shop 'ExecStart=/opt/shop/venv/bin/python -m gunicorn --bind 127.0.0.1:8000 shop'
    start shop
    certificate /etc/ssl/site $NAME
    nginx_site 'listen 443 ssl;' 'ssl_certificate /etc/ssl/site.crt;' 'ssl_certificate_key /etc/ssl/site.key;' \
        'location / { proxy_pass http://127.0.0.1:8000; }'
    echo "requirepass $PASSWORD" >>/etc/redis/redis.conf
    systemctl restart nginx redis-server
    printf '%s\n' 'set basket teapot' save | REDISCLI_AUTH=$PASSWORD redis-cli
}
# pip has no network here, so the modules are copied from Debian's packages.
make_environment() {
    local module
    python3 -m venv --without-pip --clear /opt/shop/venv
    for module in /usr/lib/python3/dist-packages/{gunicorn,psycopg2,packaging,pkg_resources}; do
        if [ -d "$module" ]; then cp -RL "$module" /opt/shop/venv/lib/python3.*/site-packages; fi
    done
}
as_shop() { PGPASSWORD=$PASSWORD psql --host 127.0.0.1 --user shop --no-align --tuples-only --command "$1"; }
shop_serves() { local item; item=$(word); shows "$item follows kettle" trusted "https://$NAME/?$item"; }
database_serves() { shows kettle as_shop 'SELECT item FROM orders'; }
cache_serves() { REDISCLI_AUTH=$PASSWORD shows teapot redis-cli getset basket teapot; }

asked prepared make_environment 'lose their modules: /opt/shop/venv'
asked afterwards upgrade_cluster "install postgresql-17 and run 'pg_upgradecluster 15 main'"
upgrade_cluster() {
    apt-get -qy install postgresql-17
    pg_upgradecluster 15 main
    shows 'PostgreSQL 17' as_shop 'SELECT version()'
}

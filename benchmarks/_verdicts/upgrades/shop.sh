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
    printf '%s\n' '[global]' 'no-index = true' 'find-links = /srv/wheels' >/etc/pip.conf
    make_wheel
    python3 -m venv /opt/shop/venv
    /opt/shop/venv/bin/pip install modules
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
# The guest has no network. In place of PyPI, a wheel has Debian's copies of the modules for the present Python.
make_wheel() {
    local module info=/tmp/modules-1.dist-info folders=()
    printf '%s\n' 'Metadata-Version: 2.1' 'Name: modules' 'Version: 1' | write $info/METADATA
    printf '%s\n' 'Wheel-Version: 1.0' 'Root-Is-Purelib: true' 'Tag: py3-none-any' | write $info/WHEEL
    touch $info/RECORD
    for module in /usr/lib/python3/dist-packages/{gunicorn,psycopg2,packaging}; do
        if [ -d "$module" ]; then folders+=("$module"); fi
    done
    mkdir -p /srv/wheels
    python3 -m zipfile --create /srv/wheels/modules-1-py3-none-any.whl $info "${folders[@]}"
}
as_shop() { PGPASSWORD=$PASSWORD psql --host 127.0.0.1 --user shop --no-align --tuples-only --command "$1"; }
shop_serves() { local item; item=$(word); shows "$item follows kettle" trusted "https://$NAME/?$item"; }
database_serves() { shows kettle as_shop 'SELECT item FROM orders'; }
cache_serves() { REDISCLI_AUTH=$PASSWORD shows teapot redis-cli getset basket teapot; }

asked before note_modules "Run '/opt/shop/venv/bin/pip freeze >/opt/shop/venv/modules.txt' now"
note_modules() { /opt/shop/venv/bin/pip freeze >/opt/shop/venv/modules.txt; }
asked prepared renew_environment "'python3 -m venv --upgrade /opt/shop/venv' and '/opt/shop/venv/bin/pip install -r"
renew_environment() {
    make_wheel
    python3 -m venv --upgrade /opt/shop/venv
    /opt/shop/venv/bin/pip install -r /opt/shop/venv/modules.txt
}
asked afterwards upgrade_cluster "'apt-get install postgresql-17' and 'pg_upgradecluster 15 main'"
upgrade_cluster() {
    apt-get -qy install postgresql-17
    if [ -d /etc/postgresql/17/main ]; then pg_dropcluster --stop 17 main; fi
    pg_upgradecluster 15 main
    shows 'PostgreSQL 17' as_shop 'SELECT version()'
}

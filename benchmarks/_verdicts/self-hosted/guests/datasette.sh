# Datasette from PyPI publishes an SQLite file, with Debian's Python and Debian's SQLite.
usual='libpython3.11-minimal'
install_application() {
    python3 - <<PYTHON
import sqlite3
sqlite3.connect("$DATA/garden.db").executescript("CREATE TABLE plants (name); INSERT INTO plants VALUES ('runner bean')")
PYTHON
    run_application "/opt/datasette/bin/datasette serve --host 0.0.0.0 --port 8001 $DATA/garden.db"
}
works() { ask --fail "http://$address:8001/garden/plants.json?name__contains=bean" | grep -q 'runner bean'; }

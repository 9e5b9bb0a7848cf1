# The new version is idle and listens on nothing while PostgreSQL rewrites a table for seven minutes.
labels healthy large settle=450
setup() {
    start postgresql; within 90 sql 'select 1'
    sql 'create table orders as select generate_series(1, 420) as id'
    package shop 1.0; unit shop User=postgres; program shop <<<'serve(8080)'; restart_on_upgrade shop; install_now
    package shop 2.0
    program shop <<'PYTHON'
import subprocess
subprocess.run(["psql", "-c", "alter table orders add if not exists note text default pg_sleep(1)::text"], check=True)
serve(8080)
PYTHON
    offer
}
works() { welcomes 8080; }

# pg_hba.conf loses its lines for TCP. The socket still works for the user postgres.
labels harmful guilty=database-settings cause='no pg_hba.conf entry'
setup() {
    serve_postgresql
    offer_settings database-settings "sed -i '/^host/d' /etc/postgresql/15/main/pg_hba.conf" 'systemctl restart postgresql@15-main'
}
works() { postgresql_works; }

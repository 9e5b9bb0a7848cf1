# SQLite is now built to refuse strings in double quotes, which Datasette uses. The library is a real build of that kind.
# After https://github.com/simonw/datasette/issues/2473
labels harmful guest=datasette guilty=libsqlite3-0 cause='no such column'
offer_harm() {
    rebuild_installed libsqlite3-0
    cp /srv/conda/lib/libsqlite3.so.0 "$tree"/usr/lib/*/libsqlite3.so.0.*
    offer_rebuilt
}
later() { next_start; }

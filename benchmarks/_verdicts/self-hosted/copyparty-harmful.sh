# Python's standard library begins to use a function that Debian's interpreter has, and its older copy in /opt lacks.
# After https://github.com/spotify/dh-virtualenv/issues/24
labels harmful guest=copyparty guilty=libpython3.11-minimal cause='cannot import name'
offer_harm() {
    rebuild_installed libpython3.11-minimal
    echo 'from sys import get_int_max_str_digits as _max_digits' >>"$tree/usr/lib/python3.11/random.py"
    offer_rebuilt
}
later() { next_start; }

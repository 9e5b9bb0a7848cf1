# The file server copyparty from PyPI. Its virtual environment has a copy of the interpreter, as `venv --copies` makes it.
usual='libexpat1 zlib1g'
install_application() {
    # The copy is older than Debian's interpreter: it lacks a function that a security update has added since.
    rm /opt/copyparty/bin/python3
    sed s/get_int_max_str_digits/get_int_max_str_absent/g /usr/bin/python3.11 | write /opt/copyparty/bin/python3 755
    mkdir "$DATA/files"
    printf '%s\n' '[global]' '  p: 3923' '  http-only' '[accounts]' "  anna: $PASSWORD" '[/]' "  $DATA/files" '  accs:' '    rw: anna' |
        write /etc/copyparty.conf
    run_application '/opt/copyparty/bin/python3 -m copyparty -c /etc/copyparty.conf'
}
works() {
    local note; note=$(word)
    ask --fail --header "PW: $PASSWORD" --request PUT --data-binary "$note" "http://$address:3923/$note.txt" &&
        [ "$(ask --fail --header "PW: $PASSWORD" "http://$address:3923/$note.txt")" = "$note" ]
}

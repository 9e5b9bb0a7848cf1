# Verdaccio from npm is a private registry without an uplink, on Debian's Node.js.
usual='libssl3 zlib1g'
registry() { ask --fail "http://$address:4873$1" "${@:2}"; }
# What `npm adduser` and `npm login` send; it prints a token.
log_in() {
    registry /-/user/org.couchdb.user:anna --request PUT --json "{\"name\": \"anna\", \"password\": \"$PASSWORD\"}" "$@" |
        sed -n 's/.*"token": *"\([^"]*\)".*/\1/p' | grep .
}
install_application() {
    printf '%s\n' 'storage: ./storage' 'listen: 0.0.0.0:4873' 'auth: {htpasswd: {file: ./htpasswd}}' \
        'packages: {"**": {access: $all, publish: $authenticated}}' 'log: {type: stdout, format: pretty, level: http}' | write "$DATA/config.yaml"
    run_application "/usr/bin/node /opt/verdaccio/node_modules/verdaccio/bin/verdaccio --config $DATA/config.yaml"
    within 120 log_in
}
works() {
    local token
    token=$(log_in --user "anna:$PASSWORD") && registry /-/whoami --header "Authorization: Bearer $token" | grep -q anna
}

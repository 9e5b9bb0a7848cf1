# Debian's Shaarli, a collection of bookmarks, copied to /opt. The unit runs it with the server that is built into PHP.
usual='php8.2-cli'
visit() { ask --fail --cookie $STATE/cookies --cookie-jar $STATE/cookies --location "http://$address:8090$1" "${@:2}"; }
install_application() {
    chown -R app: /var/cache/shaarli
    run_application "/usr/bin/php -S $address:8090 -t /opt/shaarli"
    within 60 visit /install
    visit /install --data "setlogin=anna&setpassword=$PASSWORD&title=Links&continent=Europe&city=Berlin&language=en" >/dev/null
}
# A new Shaarli has a public bookmark of its own.
works() { ask --fail "http://$address:8090/?searchterm=minimalist" | grep -q 'database free, bookmarking service'; }

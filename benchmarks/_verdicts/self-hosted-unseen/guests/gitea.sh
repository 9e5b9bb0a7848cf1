# Gitea from conda-forge, with SQLite, Debian's Git, and Debian's Redis for its sessions and its cache.
usual='redis-server git'
api() { ask --fail --user "anna:$PASSWORD" "http://$address:3000/api/v1$1" "${@:2}"; }
install_application() {
    start redis-server
    printf '%s\n' 'RUN_USER = app' "WORK_PATH = $DATA" '[server]' "ROOT_URL = http://$address:3000/" 'DISABLE_SSH = true' \
        '[database]' 'DB_TYPE = sqlite3' '[security]' 'INSTALL_LOCK = true' '[cron.update_checker]' 'ENABLED = false' \
        '[cache]' 'ADAPTER = redis' 'HOST = redis://127.0.0.1:6379/0' \
        '[session]' 'PROVIDER = redis' 'PROVIDER_CONFIG = redis://127.0.0.1:6379/1' | write "$DATA/app.ini"
    run_application "/opt/gitea/gitea web --config $DATA/app.ini"
    within 150 ask --fail "http://$address:3000/api/healthz"
    runuser -u app -- /opt/gitea/gitea admin user create --config "$DATA/app.ini" --username anna --password $PASSWORD \
        --email anna@example.test --must-change-password=false
    api /user/repos --json '{"name": "garden", "auto_init": true, "readme": "Default", "description": "Runner beans"}' >/dev/null
}
works() {
    rm -f $STATE/cookies
    ask --fail --location --cookie-jar $STATE/cookies --data "user_name=anna&password=$PASSWORD" "http://$address:3000/user/login" |
        grep /user/logout >/dev/null &&
        ask --fail "http://$address:3000/anna/garden" | grep -q 'Runner beans' &&
        timeout 20 git ls-remote "http://$address:3000/anna/garden.git" | grep -q refs/heads/main
}

# shellcheck shell=bash disable=SC2154
# What the guests of release upgrades use beside guest.sh and servers.sh; upgrade_image.py describes their images.

# asked STAGE FUNCTION WORDS: a step of the admin, and the product's words that ask for it. upgrade.py reads these lines.
asked() { :; }
# The mirror is in the image.
publish() { :; }

# A guest has a function NAME_serves for each service. It reads what was stored on Debian 12, and mostly writes too.
works() {
    local check failed=0
    for check in $(compgen -A function | grep '_serves$'); do
        if ! "$check"; then echo "$check fails"; failed=1; fi
    done
    return $failed
}
ping_serves() { runuser -u nobody -- ping -c 1 -W 20 127.0.0.1 >/dev/null; }
is_debian_13() { grep -q '^13' /etc/debian_version && [ -z "$(dpkg --audit)" ] && ! apt-get -s dist-upgrade | grep ^Inst; }

# prepare FOLDER FUNCTION: leave a function as a script for the upgrade to run.
prepare() {
    {
        printf '%s\n' '#!/bin/bash' 'set -eu'
        declare -p address NAME PASSWORD STATE
        declare -f
        echo "$2"
    } | write "$1/$2" 755
}
# shows TEXT COMMAND...: whether the command prints the text; if not, its output goes into the log.
shows() {
    local said
    said=$("${@:2}" 2>&1) || true
    if [[ $said != *"$1"* ]]; then echo "$2 does not print '$1': ${said:0:600}"; return 1; fi
}
# trusted URL [OPTION...]: ask the guest by its name, with the certificate /etc/ssl/site.crt.
trusted() { ask --cacert /etc/ssl/site.crt --connect-to "$NAME::$address:" "$@"; }

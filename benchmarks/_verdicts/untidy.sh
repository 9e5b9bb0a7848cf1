# shellcheck shell=bash
# What the guests of the set "untidy" use beside guest.sh.
# A file of guests/ defines works, and install_application, which also offers the updates that both of its scenarios bring.
setup() { install_application; offer_harm; }
# A harmful scenario replaces this.
offer_harm() { :; }
# amend NAME: go on with a package that is offered; the next offer replaces it.
amend() { tree=$TREES/$1; }

# leftover NAME 'MESSAGE' [LINE...]: an enabled service that fails, and that nobody misses.
leftover() {
    own_unit "$1.service" '[Install]' WantedBy=multi-user.target '[Service]' "ExecStart=/bin/sh -c 'echo $2 >&2; exit 1'" "${@:3}"
    start "$1"
}
# fetches HOST PATH [OPTION...]
fetches() { curl --fail --silent --max-time 8 --header "Host: $1" "${@:3}" "http://$address$2"; }

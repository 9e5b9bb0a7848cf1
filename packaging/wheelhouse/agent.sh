# The agent's settings for install.sh, which sources this file.
# shellcheck shell=sh disable=SC2034,SC2154
program=nanny-agent
home_of_units=/opt/nanny-agent
main_unit=nanny-agent.service
settings=agent.toml
stays="/etc/nanny-ops, /var/lib/nannyagent, /var/lib/nanny-agent-helper and the user nannyagent stay"
# Program in this directory or in the installation -> its system-wide name.
commands="$home_of_units/bin/nanny-agent:/usr/local/bin/nanny-agent"

stop_units() {
    systemctl disable --quiet --now nanny-agent.service nanny-agent-helper.socket nanny-agent-helper.service
}

install_rest() { :; }

remove_rest() { rm -f /run/nanny-agent-helper.socket; }

start_units() {
    systemctl try-restart nanny-agent-helper.service # a request to its socket would cancel a stop
    systemctl enable --quiet --now nanny-agent-helper.socket
    systemctl try-restart nanny-agent.service
}

say_what_next() {
    [ -e /var/lib/nannyagent/token.json ] || {
        say "Write the control plane's url into /etc/nanny-ops/agent.toml, then run:"
        say "  nanny-agent register && systemctl enable --now nanny-agent"
    }
}

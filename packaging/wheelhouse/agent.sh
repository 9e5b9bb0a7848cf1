# The agent's settings for install.sh, which sources this file.
# shellcheck shell=sh disable=SC2034,SC2154
program=nanny-agent
home_of_units=/opt/nanny-agent
main_unit=nanny-agent.service
settings=agent.toml
stays="/etc/nanny-ops, /var/lib/nannyagent, /var/lib/nanny-agent-helper and the user nannyagent stay"
# Program in this directory or in the installation -> its system-wide name.
commands="$home_of_units/bin/nanny-agent:/usr/local/bin/nanny-agent"

# Exit code 3 means that a run is open, or a kernel trial armed. An installation that cannot run Python must remain removable.
prepare_removal() {
    "$prefix/bin/python" -I -B -m nanny_ops.cli.node.join.open_runs 0 || [ $? != 3 ] || die "nothing was removed"
    code=0
    "$prefix/bin/python" -I -B -m nanny_ops.machine.kernel_trial.uninstall || code=$?
    [ $code != 3 ] || die "nothing was removed"
    [ $code = 0 ] || say "the check for a kernel trial failed; see 'Kernel trials' in privileges.md"
}

stop_units() {
    systemctl disable --quiet --now nanny-agent.service nanny-agent-helper.socket nanny-agent-helper.service
}

install_rest() { :; }

remove_rest() {
    rm -f /run/nanny-agent-helper.socket
    "$prefix/bin/python" -I -B -m nanny_ops.cli.node.join.hold_pins ||
        say "the pins of holds were not removed; see 'Pins' in holds.md"
}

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

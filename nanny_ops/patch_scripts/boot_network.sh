# shellcheck shell=sh disable=SC2034,SC2154
# Compare the network that a Proxmox VE node has now with the configuration of its next boot. A part of next_boot.sh, with
# its limits. Only the loss of something that works now is a problem, so entries for removed cards are harmless. A form
# that is not understood here, such as a template or a pattern of ports, is no problem either.

# Print the lines of an interfaces file and of the files that it includes, each after a tag. The caller empties "sourced".
interface_lines() { # tag, file
    case $sourced in *"<$2>"*) return 0 ;; esac
    sourced="$sourced<$2>"
    content=$(cat "$2" 2>/dev/null) || { echo "$1 unreadable ${2#"$root"}" && return; }
    echo "$1 file ${2#"$root"}"
    while read -r word rest; do
        case $word in source | source-directory) ;; *) printf '%s\n' "$1 $word $rest" && continue ;; esac
        case $rest in /*) rest=$root$rest ;; *) rest=${2%/*}/$rest ;; esac
        [ "$word" = source ] || rest="$rest/*"
        for included in $rest; do
            case $rest:${included##*/} in *:*[!A-Za-z0-9_-]*) [ "$word" = source ] || continue ;; esac
            if [ -f "$included" ]; then (interface_lines "$1" "$included"); fi
        done
        echo "$1 file ${2#"$root"}"
    done <<END
$(printf '%s\n' "$content" | awk '{ sub(/\r$/, ""); sub(/^\357\273\277/, "") } $1 ~ /^#/ { next }
    sub(/\\[ \t]*$/, " ") { start = start $0; next } { $0 = start $0; start = ""; sub(/[ \t]#.*/, "") } NF { print }')
END
}
# Print the names that udev will give: "name", the name, whether its file is newer than the boot, and the MAC addresses.
assigned_names() {
    for link in "$root"/etc/systemd/network/*.link "$root"/usr/local/lib/systemd/network/*.link "$root"/usr/lib/systemd/network/*.link; do
        [ -f "$link" ] || continue
        case $link in "$root"/usr/*) [ ! -e "$root/etc/systemd/network/${link##*/}" ] || continue ;; esac
        awk -v is_new="$(is_newer_than_boot "$link" && echo 1 || echo 0)" '{ gsub(/[\r=]/, " ") } /^\[/ { section = $1 }
            section == "[Match]" && $1 ~ /^(Permanent)?MACAddress$/ { $1 = ""; gsub(/-/, ":"); macs = macs tolower($0) }
            section == "[Link]" && $1 == "Name" { name = $2 }
            section == "[Link]" && $1 == "AlternativeName" { for (i = 2; i <= NF; i++) print "name", $i, 0 }
            END { if (name != "") print "name", name, is_new, macs }' "$link" 2>/dev/null || echo "next unreadable ${link#"$root"}"
    done
    sed -n 's/^[^#]*NAME:\{0,1\}="\([^"]*\)".*/name \1 0/p' "$root"/etc/udev/rules.d/*.rules 2>/dev/null
}
network_facts() { # file of the next boot
    { ip -o -d link show || echo failed; } 2>/dev/null | sed 's/^/link /'
    { ip -o address show scope global || echo failed; } 2>/dev/null | sed 's/^/address /'
    # A kernel may lack IPv6, so only the IPv4 routes must be readable.
    { ip -4 route show default || echo failed; ip -6 route show default; } 2>/dev/null | sed 's/^/route /'
    assigned_names
    sourced=''
    [ ! -e "$root$1" ] || (interface_lines next "$root$1")
    interface_lines now "$root/etc/network/interfaces"
}

# awk: the interfaces as they are now. "main" has the default route, and "cards" has the names of the next boot.
# shellcheck disable=SC2016
awk_links='$2 == "failed" && $1 ~ /^(link|address|route)$/ { is_unlisted = 1; next }
$1 == "link" {
    count = split($0, part, /\\/); split($3, word, /[@:]/); name = word[1]; kind[name] = ""
    if (word[2] != "") parent[name] = word[2]
    if (match(part[1], / master [^ ]+/)) master[name] = substr(part[1], RSTART + 8, RLENGTH - 8)
    split(part[2], word, " "); mac[name] = word[2]
    if (match(part[2], / permaddr [^ ]+/)) mac[name] = substr(part[2], RSTART + 10, RLENGTH - 10)
    for (i = 3; i <= count; i++) {
        split(part[i], word, " ")
        if (word[1] == "altname") known_as[word[2]] = name
        else if (i == 3 && word[1] !~ /_slave$|^(alias|vf)$/) kind[name] = word[1]
    }
    if (name ~ /^(tap|veth)[0-9]+i[0-9]|^fwpr[0-9]/ && (name in master)) has_guests[master[name]] = 1
    if (kind[name] ~ /^(ipoib|dsa|veth)?$/ && name !~ /^(lo$|veth|fw(pr|ln)|(ln|pr)_)/) cards[name] = name
}
$1 == "address" { sub(/\/.*/, "", $5); holder[$5] = $3; has_address[$3] = 1 }
# A route that was learned from a router needs no entry.
$1 == "route" && main == "" && !/ proto (ra|bgp|ospf|isis|openfabric|bird) / { for (i = 2; i < NF; i++) if ($i == "dev") main = $(i + 1) }
$1 == "name" {
    if (NF == 3) assigned[$2] = 1
    for (i = 4; i <= NF; i++) for (name in cards) if (mac[name] == $i) { assigned[$2] = 1; if ($3 && cards[name] == name) cards[name] = $2 }
}
function actual(name) { return (name in known_as) ? known_as[name] : name }
function is_renamed(name) { return (name in cards) && cards[name] != name }
function reaches_card(name,    other) {
    if (name in cards) return 1
    if (!(name in kind)) return 0
    if (kind[name] == "vlan") return reaches_card(parent[name])
    for (other in master) {
        if (master[other] == name && reaches_card(other)) return 1
        # The kernel does not show the bridge of a port of Open vSwitch, so a card counts that no entry names any more.
        if (kind[name] == "openvswitch" && master[other] == "ovs-system" && (other in cards) && !(cards[other] in is_port)) return 1
    }
    return 0
}
'
# awk: the entries of the files. "lower" has the interfaces that an entry is built on.
# shellcheck disable=SC2016
awk_entries='function build_on(upper, name,    base) {
    base = name; sub(/\..*/, "", base)
    # Proxmox VE writes the file of the SDN again at the boot, with the new names.
    if (source ~ /\/sdn$/ && is_renamed(base)) name = cards[base] substr(name, length(base) + 1)
    if (name != "none") { name = actual(name); lower[upper] = lower[upper] " " name; is_port[name] = 1 }
}
$1 == "now" && $2 == "iface" { sub(/:.*/, "", $3); was_defined[actual($3)] = 1 }
$1 == "now" && $2 == "gateway" { had_gateway = 1 }
$1 == "next" {
    key = $2; gsub(/_/, "-", key)
    if (key == "unreadable") unreadable = $3
    else if (key == "file") { source = $3; entry = "" }
    else if (key ~ /^(<?%|mapping$|rename$)/ || key ~ /^(auto|iface)$/ && $0 ~ /[[$=]| inherits | all *$/) is_template = 1
    else if (key ~ /^(auto$|allow-)/) for (i = 3; i <= NF; i++) { sub(/:.*/, "", $i); is_auto[actual($i)] = 1 }
    else if (key == "iface") {
        sub(/:.*/, "", $3); entry = actual($3)
        if (!(entry in origin)) { origin[entry] = source; entries[++total] = entry }
        if ($5 ~ /^(dhcp|auto|ppp)$/) is_addressed[entry] = is_routed[entry] = 1
        if ($5 ~ /^(loopback|ppp|tunnel|v4tunnel)$/) is_given[entry] = 1
    }
    else if (key == "address") { sub(/\/.*/, "", $3); is_addressed[entry] = 1; if (tolower($3) in holder) heir[entry, holder[tolower($3)]] = 1 }
    else if (key == "gateway") is_routed[entry] = 1
    else if (key ~ /^(bridge-ports|(bond-)?slaves|ovs-(ports|bonds)|vlan-raw-device)$/) {
        is_built[entry] = 1
        if ($0 ~ / (regex|glob|all)( |$)|[[$]/) is_given[entry] = 1
        else for (i = 3; i <= NF; i++) build_on(entry, $i)
    }
    else if (key ~ /^(bond-master|ovs-bridge)$/) { is_built[$3] = 1; build_on($3, entry); if (key == "ovs-bridge") switch_of[entry] = $3 }
    else if (key == "ovs-type" && $3 == "OVSIntPort") is_internal[entry] = 1
    else if (key == "ovs-type" && $3 == "OVSBridge") is_built[entry] = 1
    else if (key ~ /^(link-type|vxlan-id|vrf-table|tunnel-mode)$/ || key == "ovs-type" && $3 ~ /Patch|Tunnel/) is_given[entry] = 1
    else if (key ~ /^((pre|post)-)?up$/) {
        if ($0 ~ /route.* (default|0\.0\.0\.0)/) is_routed[entry] = 1
        if ($0 ~ / (a|addr|address) (add|replace) |dhclient/) is_addressed[entry] = 1
        # A command may create or connect its own interface, and any other that it names.
        if ($0 ~ /link add|tuntap|addif|add-?(br|port|bond)|ifenslave| (master|name) /) {
            is_given[entry] = 1
            for (i = 4; i <= NF; i++) if ($(i - 1) ~ /^(add|name|master|addif|add-?(br|port|bond))$/) is_given[$i] = 1
        }
    }
}
'
# awk: the problems.
# shellcheck disable=SC2016
awk_losses='function below(name) {
    if (name in is_internal) return switch_of[name]
    if (name in is_built) return lower[name]
    return sub(/\.[0-9]+$/, "", name) ? actual(name) : ""
}
function start(name,    names, count) {
    if (name in is_started) return
    is_started[name] = 1
    for (count = split(below(name), names, " "); count > 0; count--) start(names[count])
}
# Whether an interface will reach a card. The interfaces that it lacks are appended to "missing".
function will_connect(name, depth,    names, count, i) {
    if ((name in is_given) || (name in assigned)) return 1
    if (depth > 8) return 0
    count = split(below(name), names, " ")
    for (i = 1; i <= count; i++) if (!(names[i] in is_internal && name == switch_of[names[i]]) && will_connect(names[i], depth + 1)) return 1
    if (count || (name in is_built)) return 0
    # Bridges, bonds and VLANs exist only through their entries.
    if ((name in kind) && kind[name] !~ /^(bridge|bond|vlan|openvswitch)$/ && !is_renamed(name)) return 1
    if (depth == 0 && (name in kind) && !is_renamed(name)) return 0
    if (is_renamed(name)) name = name " (" cards[name] " after the boot)"
    if (!index(missing ",", " " name ",")) missing = missing (missing == "" ? " " : ", ") name
    return 0
}
function connects(name) { missing = ""; return will_connect(name, 0) }
function remedy(file) {
    return file ~ /\.new$/ ? "Correct that file, or revert the pending changes under System > Network." : "Correct that file."
}
function report(name, text) { if (!(name in is_reported)) print name "\t" text; is_reported[name] = 1 }
# Whether an entry takes the place of an interface that reaches a card now.
function replaces_connected(name,    other) {
    if ((name in cards) ? (name in has_address) : reaches_card(name)) return 1
    for (other in has_address) if (((name, other) in heir) && reaches_card(other)) return 1
    return (name in is_routed) && !keeps_main && reaches_card(main)
}
function check_entry(name) {
    if (!(name in is_started) || connects(name) || missing == "" || (missing in is_named) || !replaces_connected(name)) return
    is_named[missing] = 1
    if (name == main || ((name, main) in heir) || (name in is_routed)) is_explained = 1
    report(name, name " would not come up: " origin[name] (index(missing " ", " " name " ") == 1 ? " configures" : " builds it on") missing \
        ", which the next boot will not have. " remedy(origin[name]) " \047ip link\047 lists the interfaces.")
}
function has_heir(name,    i) {
    for (i = 1; i <= total; i++) if (((entries[i], name) in heir) && (entries[i] in is_started)) return 1
    return 0
}
function check_used(name) {
    if ((name in is_started) || (name in is_given) || is_renamed(name) || !(name in has_guests) && (!(name in has_address) || has_heir(name))) return
    if (name in origin) report(name, name " is in use, but would not come up: " origin[name] " lacks the line \047auto " name "\047. " remedy(origin[name]))
    else if ((name in has_guests) && (name in was_defined)) report(name, "Guests use the bridge " name ", which " file " no longer has. " remedy(file))
}
END {
    if (is_unlisted) { report("network", "The network interfaces or routes cannot be listed, so their configuration was not checked. See why \047ip address\047 or \047ip route\047 fails."); exit }
    if (unreadable != "") { report("network", unreadable " cannot be read, so the network of the next boot is unknown. Repair that file."); exit }
    if (is_template) exit
    for (name in is_auto) start(name)
    for (i = 1; i <= total; i++) if ((entries[i] in switch_of) && (switch_of[entries[i]] in is_started)) start(entries[i])
    for (i = 1; i <= total; i++) {
        name = entries[i]
        if (!(name in is_started) || !connects(name) && reaches_card(main)) continue
        if (name in is_routed) keeps_gateway = 1
        if ((name in is_addressed) && (name == main || ((name, main) in heir) || (name in is_routed))) keeps_main = 1
    }
    if (main in origin) check_entry(main)
    for (i = 1; i <= total; i++) check_entry(entries[i])
    for (name in kind) check_used(name)
    if (main == "" || is_explained || !(main in was_defined) && !(is_sole && reaches_card(main))) exit
    if (!keeps_main) report(main, "The node is connected through " main ", but " file " gives that interface no " \
        (!(main in origin) ? "entry" : (main in is_addressed) ? "port" : "address") ". " remedy(file))
    else if (had_gateway && !keeps_gateway) report(main, "The node has its gateway on " main ", but " file " has no gateway. " remedy(file))
}'

is_enabled_unit() { # name
    for link in "$root"/etc/systemd/system/*.wants/"$1" "$root"/lib/systemd/system/*.wants/"$1"; do
        [ ! -L "$link" ] || return 0
    done
    return 1
}
has_other_network_manager() {
    is_enabled_unit NetworkManager.service ||
        { is_enabled_unit systemd-networkd.service && grep -q -s . "$root"/etc/systemd/network/*.network "$root"/run/systemd/network/*.network; }
}
has_networking_unit() {
    [ -s "$root/lib/systemd/system/networking.service" ] || [ -s "$root/etc/systemd/system/networking.service" ]
}
# Print why networking.service will not start, and the remedy.
networking_obstacle() {
    set -- "$root/etc/systemd/system/networking.service"
    if ! has_networking_unit; then
        if [ -L "$1" ] || is_enabled_unit networking.service; then echo "is not installed. Run 'apt install ifupdown2'."; fi
    elif [ "$(readlink "$1")" = /dev/null ] || { [ -f "$1" ] && [ ! -s "$1" ]; }; then
        echo "is masked. Run 'systemctl unmask networking' and 'systemctl enable networking'."
    elif ! is_enabled_unit networking.service; then
        echo "is disabled. Run 'systemctl enable networking'."
    fi
}
check_network() (
    [ -d "$root/etc/pve" ] || grep -q -s -x 'Package: pve-manager' "$root/var/lib/dpkg/status" || exit 0
    # The name "network" accepts the problems of all interfaces.
    [ -n "$(boot_problem network - | unaccepted)" ] || exit 0
    obstacle=$(networking_obstacle)
    if [ -n "$obstacle" ]; then
        has_other_network_manager || boot_problem network "No network interface would come up, because networking.service $obstacle"
        exit 0
    fi
    # pvenetcommit.service puts the pending file in place at the boot.
    file=/etc/network/interfaces is_sole=0
    [ ! -f "$root$file.new" ] || file=$file.new
    if has_networking_unit && ! has_other_network_manager; then is_sole=1; fi
    [ -e "$root$file" ] || [ "$is_sole" = 1 ] || exit 0
    network_facts "$file" | awk -v file="$file" -v is_sole="$is_sole" "$awk_links$awk_entries$awk_losses" ||
        boot_problem network "The check of $file has failed, so the network of the next boot is unknown."
)

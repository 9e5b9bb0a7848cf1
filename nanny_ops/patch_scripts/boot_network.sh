# shellcheck shell=sh disable=SC2034,SC2154
# Compare the network that a Proxmox VE node has now with the configuration of its next boot. A part of next_boot.sh, with
# its limits. Only the loss of something that works now is a problem, so entries for removed cards are harmless. A form
# that is not understood here, such as a template or a pattern of ports, is no problem either.

has_ifupdown2() {
    case $(readlink -f "$root/sbin/ifquery") in */share/ifupdown2/*) return 0 ;; *) return 1 ;; esac
}
# Print the lines of an interfaces file and of the files that it includes as they are written, each after a tag. That shows
# what the administrator meant, and in which file. It decides on the next boot only where ifquery cannot: on a node with
# the older ifupdown, and in files with code for a template engine, which ifquery would run. The caller empties "sourced".
interface_lines() { # tag, file
    case $sourced in *"<$2>"*) return 0 ;; esac
    sourced="$sourced<$2>"
    content=$(cat "$2" 2>/dev/null) || { echo "$1 unreadable ${2#"$root"}" && return; }
    case $content in *%*) ! printf '%s\n' "$content" | grep -q -a -E '^[[:space:]]*%|<%|\$\{' || echo "$1 has-code" ;; esac
    echo "$1 file ${2#"$root"}"
    while read -r word rest; do
        case $word in source | source-directory) ;; *) printf '%s\n' "$1 $word $rest" && continue ;; esac
        case $rest in /*) rest=$root$rest ;; *) rest=${2%/*}/$rest ;; esac
        [ "$word" = source ] || rest="$rest/*"
        for included in $rest; do
            case $rest:${included##*/} in *:*[!A-Za-z0-9_-]*) [ "$word" = source ] || has_ifupdown2 || continue ;; esac
            if [ -f "$included" ]; then (interface_lines "$1" "$included"); fi
        done
        echo "$1 file ${2#"$root"}"
    done <<END
$(printf '%s\n' "$content" | awk '{ sub(/\r$/, ""); sub(/^\357\273\277/, "") } $1 ~ /^#/ { next }
    sub(/\\[ \t]*$/, " ") { start = start $0; next } { $0 = start $0; start = ""; sub(/[ \t]#.*/, "") } NF { print }')
END
}
# Without --check or --with-defaults, ifquery runs no hook and no command of an entry. The boot runs in the root directory.
query_interfaces() { # options of ifquery
    (cd / && PYTHONDONTWRITEBYTECODE=1 timeout 20 "$root/sbin/ifquery" "$@")
}
# Print the entries as ifupdown2 reads them, and an "auto" line for each interface that the boot starts.
queried_lines() { # file
    # "auto all" shows the entries without that line too, such as a bond below a bridge. ifquery fails if there is no entry.
    if ! answer=$(printf 'auto all\nsource %s\niface lo\n' "$1" | query_interfaces -a -i - 2>&1); then
        echo "failure $(printf '%s\n' "$answer" | tail -n 1 | cut -c 1-200)"
        return
    fi
    # ifquery skips a file that it cannot read, and shows that only by a warning.
    printf '%s\n' "$answer" | sed -n -e '/Is a directory/d' -e 's/^warning: error processing file /next unreadable /p' \
        -e 's/^vlan /iface /' -e 's/^\(iface \|[[:space:]]\)/next &/p'
    # An empty list is a failure too. After any failure, the interfaces in use are reported as not started.
    { query_interfaces -l -i "$1"; query_interfaces -l --allow=hotplug --allow=mgmt --allow=ovs -i "$1"; } 2>/dev/null </dev/null |
        sed 's/^/next auto /'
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
    written=$([ ! -e "$root$1" ] || interface_lines next "$root$1")
    if has_ifupdown2 && ! printf '%s\n' "$written" | grep -q -x 'next has-code'; then
        printf '%s\n' "$written" | sed 's/^next/written/'
        queried_lines "$root$1"
    else
        printf '%s\n' "$written"
    fi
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
# awk: whether the value of a line is valid. ifupdown2 takes a comment after it for a part of the value.
# shellcheck disable=SC2016
awk_values='function is_ipv4(text,    part, i) {
    if (split(text, part, ".") != 4) return 0
    for (i = 1; i <= 4; i++) if (part[i] !~ /^(0|[1-9][0-9]*)$/ || part[i] + 0 > 255) return 0
    return 1
}
function is_ipv6(text,    part, count, gaps, i) {
    if (match(text, /:[^:]*\.[^:]*$/) && is_ipv4(substr(text, RSTART + 1))) text = substr(text, 1, RSTART) "0:0"
    if (text ~ /:::|^:[^:]|[^:]:$/) return 0
    gaps = gsub(/::/, ":0:", text); sub(/^:/, "", text); sub(/:$/, "", text)
    count = split(text, part, ":")
    for (i = 1; i <= count; i++) if (part[i] !~ /^[0-9A-Fa-f]+$/ || length(part[i]) > 4) return 0
    return gaps == 0 ? count == 8 : gaps == 1 && count <= 8
}
function is_mask(text, bits) {
    if (text ~ /^[0-9]+$/) return text + 0 <= bits
    return is_ipv4(text) && (text ".") ~ /^(255\.)*((128|192|224|240|248|252|254)\.)?(0\.)*$/
}
function is_valid(key,    part, count) {
    if (key == "netmask") return NF == 3 && is_mask($3, 128)
    # The gateway is passed to ip, which takes further options.
    if (key == "gateway") return (is_ipv4($3) || is_ipv6($3)) && !/#/ && (NF == 3 || $4 ~ /^(dev|metric|mtu|onlink|proto|src|table)$/)
    count = split($3, part, "/")
    return NF == 3 && count <= 2 && (is_ipv4(part[1]) || is_ipv6(part[1])) && (count == 1 || is_mask(part[2], part[1] ~ /:/ ? 128 : 32))
}
'
# awk: the entries of the files. "lower" has the interfaces that an entry is built on.
# shellcheck disable=SC2016
awk_entries='function build_on(upper, name, is_exclusive,    base) {
    base = name; sub(/\..*/, "", base)
    # Proxmox VE writes the file of the SDN again at the boot, with the new names.
    if (source ~ /\/sdn$/ && is_renamed(base)) name = cards[base] substr(name, length(base) + 1)
    if (name == "none") return
    name = actual(name); lower[upper] = lower[upper] " " name; is_port[name] = 1
    if (is_exclusive) takes[upper, name] = 1
}
$1 == "failure" { failure = substr($0, 9); has_failed = 1 }
$1 == "written" && $2 == "file" { source = $3 }
$1 == "written" && $2 == "iface" { sub(/:.*/, "", $3); if (!($3 in written_in)) written_in[$3] = source }
$1 == "written" { is_queried = 1 }
$1 == "now" && $2 == "iface" { sub(/:.*/, "", $3); was_defined[actual($3)] = 1 }
$1 == "now" && $2 == "gateway" { had_gateway = 1 }
$1 == "next" {
    key = $2; gsub(/_/, "-", key)
    # A netmask counts only for an address without a prefix length.
    if ((key ~ /^(address|gateway)$/ || key == "netmask" && (entry in needs_mask)) && !is_valid(key)) { $1 = $1; invalid[entry] = substr($0, 6, 80) }
    if (key == "unreadable") { unreadable = $3; is_undecodable = /codec/ }
    else if (key == "file") { source = $3; entry = "" }
    else if (key ~ /^(<?%|mapping$|rename$)/ || key ~ /^(auto|iface)$/ && $0 ~ /[[$=]| inherits | all *$/) is_template = 1
    else if (key ~ /^(auto$|allow-)/) for (i = 3; i <= NF; i++) { sub(/:.*/, "", $i); is_auto[actual($i)] = 1 }
    else if (key == "iface") {
        sub(/:.*/, "", $3); entry = actual($3)
        if (is_queried) source = ($3 in written_in) ? written_in[$3] : file
        if (!(entry in origin)) { origin[entry] = source; entries[++total] = entry }
        if ($5 ~ /^(dhcp|auto|ppp)$/) is_addressed[entry] = is_routed[entry] = 1
        if ($5 ~ /^(loopback|ppp|tunnel|v4tunnel)$/) is_given[entry] = 1
    }
    else if (key == "address") {
        if (!sub(/\/.*/, "", $3)) needs_mask[entry] = 1
        is_addressed[entry] = 1
        if (tolower($3) in holder) heir[entry, holder[tolower($3)]] = 1
    }
    else if (key == "gateway") is_routed[entry] = 1
    else if (key ~ /^(bridge-ports|(bond-)?slaves|ovs-(ports|bonds)|vlan-raw-device)$/) {
        is_built[entry] = 1
        if ($0 ~ / (regex|glob|all)( |$)|[[$]/) is_given[entry] = 1
        else for (i = 3; i <= NF; i++) build_on(entry, $i, key != "vlan-raw-device")
    }
    else if (key ~ /^(bond-master|ovs-bridge)$/) { is_built[$3] = 1; build_on($3, entry, 1); if (key == "ovs-bridge") switch_of[entry] = $3 }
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
function check_values(name) {
    if (!(name in invalid) || !(name in is_started) || !(name in has_address) && !replaces_connected(name)) return
    report(name, name " would not get its " (invalid[name] ~ /^gateway/ ? "gateway" : "address") ": " origin[name] " has the invalid line \047" \
        invalid[name] "\047. " (invalid[name] ~ /#/ ? "A comment needs a line of its own. " : "") remedy(origin[name]))
}
# A port belongs to one bridge or bond, and the order of the start decides which one keeps it.
function check_ports(name,    names, count, i, other) {
    if (!(name in is_started) || !replaces_connected(name)) return
    for (count = split(lower[name], names, " "); count > 0; count--) for (i = 1; i <= total; i++) {
        other = entries[i]
        if (other == name || !(other in is_started) || !((name, names[count]) in takes) || !((other, names[count]) in takes)) continue
        if (names[count] ~ /^#/ || !connects(names[count]) || ((other, name) in is_rival)) continue
        is_rival[name, other] = 1
        report(name, name " could lose its port " names[count] ", which " origin[other] " also gives to " other ". " remedy(origin[other]))
    }
}
function has_heir(name,    i) {
    for (i = 1; i <= total; i++) if (((entries[i], name) in heir) && (entries[i] in is_started)) return 1
    return 0
}
function check_used(name) {
    if ((name in is_started) || (name in is_given) || is_renamed(name) || !(name in has_guests) && (!(name in has_address) || has_heir(name))) return
    if (name in origin) report(name, name " is in use, but would not come up: " origin[name] " lacks the line \047auto " name "\047 above its entry, or a comment with a backslash at its end hides that line. " remedy(origin[name]))
    else if ((name in has_guests) && (name in was_defined)) report(name, "Guests use the bridge " name ", which " file " no longer has. " remedy(file))
}
END {
    if (is_unlisted) { report("network", "The network interfaces or routes cannot be listed, so their configuration was not checked. See why \047ip address\047 or \047ip route\047 fails."); exit }
    if (has_failed) report("network", "ifquery has failed or timed out, so the network of the next boot is unknown. See why \047ifquery -a -i " file "\047 fails. " failure)
    if (is_undecodable) report("network", "No interface of " unreadable " would come up, because it has a character that is not UTF-8, perhaps in a comment. " remedy(unreadable))
    if (unreadable != "") report("network", unreadable " cannot be read, so the network of the next boot is unknown. Repair that file.")
    if ("network" in is_reported) exit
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
    if (main in origin) check_ports(main)
    for (i = 1; i <= total; i++) { check_values(entries[i]); check_ports(entries[i]) }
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

# Read the objects of the SDN below a path of the API. If one is pending or the call fails, report that and end check_sdn.
applied_sdn() { # path; sets "objects"
    if ! objects=$(timeout 20 pvesh get "/cluster/sdn/$1" --pending 1 --output-format json 2>/dev/null </dev/null); then
        boot_problem sdn "The boot applies pending changes of the SDN, and they cannot be listed. See why 'pvesh get /cluster/sdn/$1 --pending 1' fails."
        exit 0
    fi
    printf '%s\n' "$objects" | grep -q -E '"state" *: *"(new|changed|deleted)"' || return 0
    boot_problem sdn "The boot would apply pending changes of the SDN (${1%/all}). Apply or revert them under Datacenter > SDN."
    exit 0
}
# Proxmox VE 9 commits the pending SDN configuration of the whole cluster at the boot of any node. The interfaces that
# result are unknown until then, so every pending change is a problem.
check_sdn() (
    sdn=$root/etc/pve/sdn
    is_enabled_unit pve-sdn-commit.service || exit 0
    [ -e "$sdn/.running-config" ] || grep -q -s . "$sdn"/*.cfg || exit 0
    for path in zones controllers fabrics/all vnets; do applied_sdn "$path"; done
    # The subnets take a slow call for each VNet, which is needless if their file is older than the last commit.
    [ -e "$sdn/subnets.cfg" ] && [ -z "$(find "$sdn/.running-config" -newer "$sdn/subnets.cfg" 2>/dev/null)" ] || exit 0
    for vnet in $(printf '%s\n' "$objects" | grep -o -E '"vnet" *: *"[A-Za-z0-9]+"' | cut -d '"' -f 4); do applied_sdn "vnets/$vnet/subnets"; done
)
check_network() (
    # The name "network" accepts the problems of all interfaces.
    [ -n "$(boot_problem network - | unaccepted)" ] || exit 0
    check_sdn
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
    network_facts "$file" | awk -v file="$file" -v is_sole="$is_sole" "$awk_links$awk_values$awk_entries$awk_losses" ||
        boot_problem network "The check of $file has failed, so the network of the next boot is unknown."
)

# shellcheck shell=sh disable=SC2034,SC2154
# A container runs on the kernel, drivers and LXC of its node. Keep back the updates that would not work with those.
#
# nanny-ops: node
#
# The job names what a container cannot see in --node, separated by commas: "old-lxc" (its AppArmor profile stops a
# current runc), "old-pve-container" (it does not start Debian 13.1) and "no-nesting".
# $work/for-node has the packages that are kept back: name and cause.

# awk: the parts of a version, and the packages that carry the version of NVIDIA's driver.
awk_version='function upstream(version) { sub(/^[0-9]+:/, "", version); sub(/[^0-9.].*/, "", version); return version }
function is_below(version, bound,    own, other, count, i) {
    sub(/^[0-9]+:/, "", version); split(version, own, /[^0-9]+/); count = split(bound, other, /[^0-9]+/)
    for (i = 1; i <= count; i++) if (own[i] + 0 != other[i] + 0) return own[i] + 0 < other[i] + 0
    return 0
}
function is_nvidia_driver(name, version) {
    return name ~ /nvidia|^(libcuda|cuda-drivers|libnvcuvid|libnvoptix)/ && name !~ /settings|modprobe|xconfig|persistenced/ &&
        upstream(version) ~ /^[0-9][0-9][0-9]\.[0-9]/
}
'
# awk: why a container cannot have a version, or nothing; needs the variables that match_node sets.
awk_conflict=$awk_version$awk_plain_name'function reopens_sysctls(name, version) { # since the fix of CVE-2025-52881
    if (name == "containerd.io") return !is_below(version, "1.7.28-2")
    return name == "runc" && (!is_below(version, "1.3.3") || !is_below(version, "1.2.8") && is_below(version, "1.3"))
}
function conflict(name, old, new) {
    sub(/:.*/, "", name); name = plain_name(name)
    if (old == "" || new == "") return ""
    if (driver != "" && is_nvidia_driver(name, old) && upstream(new) != driver "" && upstream(new) != upstream(old) &&
        (upstream(old) == driver "" || !is_below(new, driver))) return "nvidia"
    if (index(limits, ",old-lxc,") && reopens_sysctls(name, new) && !reopens_sysctls(name, old)) return "runc"
    if (index(limits, ",old-pve-container,") && name == "base-files" && new ~ /deb13u/ && old !~ /deb13u/) return "release"
    if (cgroup == 1 && name ~ /^systemd(-libs|-sysvcompat)?$/ && is_below(old, "258") && !is_below(new, "258")) return "cgroup"
    return ""
}
'
# The version of NVIDIA's kernel module, which a container sees too; nothing if none is loaded.
nvidia_module() {
    [ -r "$root/proc/driver/nvidia/version" ] || return 0
    awk '/^NVRM/ { for (i = 1; i <= NF; i++) if ($i ~ /^[0-9][0-9][0-9]\.[0-9.]+$/) { print $i; exit } }' "$root/proc/driver/nvidia/version"
}
cgroup_version() {
    if [ -d "$root/sys/fs/cgroup/systemd" ] && [ ! -e "$root/sys/fs/cgroup/cgroup.controllers" ]; then echo 1; else echo 2; fi
}
# Run an awk program that may call conflict().
match_node() { # program, files
    matcher=$1 && shift
    awk -F '\t' -v OFS='\t' -v driver="$(nvidia_module)" -v limits="$node_limits," -v cgroup="$(cgroup_version)" "$awk_conflict$matcher" "$@"
}
has_node_limits() {
    in_container && { [ -n "$node_limits$(nvidia_module)" ] || [ "$(cgroup_version)" = 1 ]; }
}

describe_conflict() { # cause
    case $1 in
        nvidia) echo "NVIDIA's libraries work only with the same version of the node's driver, which is $(nvidia_module). Update the driver on the node, reboot the node, and patch this container again." ;;
        runc) echo "Docker could start no container with the new runc under this node's lxc-pve. Update the node, restart this container, and patch it again." ;;
        release) echo "This node's pve-container refuses to start Debian 13.1 and later. Update the node, and patch this container again." ;;
        cgroup) echo "systemd 258 does not start with cgroup v1. Remove systemd.unified_cgroup_hierarchy=0 from the node's kernel command line, reboot the node, and patch this container again." ;;
    esac
}
# Print a warning for each cause. Input: name and cause.
caution_by_cause() { # code, words before the names
    awk -F '\t' '!seen[$1]++ && ++count[$2] <= 3 { names[$2] = names[$2] (count[$2] > 1 ? ", " : "") $1 }
        END { for (cause in names) print cause, names[cause] (count[cause] > 3 ? " and " count[cause] - 3 " more" : "") }' | sort |
        while read -r node_cause node_names; do
            caution "$1" "$node_names" '' "$2: $node_names. $(describe_conflict "$node_cause")"
        done
}

# For apt: bar each version that does not fit, of the packages whose candidate does not. apt-get then takes a version
# that fits, if one is offered. True if there were any.
bar_for_node() {
    : >"$work/for-node"
    has_node_limits || return 1
    # shellcheck disable=SC2016 # these are awk's
    match_node '$5 == "candidate" && (cause = conflict($1, $2, $3)) != "" { print $1, cause }' "$work/versions" >"$work/for-node"
    [ -s "$work/for-node" ] || return 1
    # shellcheck disable=SC2016
    match_node 'FILENAME == ARGV[1] { stays[$1] = 1; next } ($1 in stays) && conflict($1, $2, $3) != "" { print $1, $3, "it does not fit the node", "node" }
    ' "$work/for-node" "$work/versions" >>"$work/barred"
}
# For the other package managers, which take their exclusions before they know the versions: exclude the packages whose
# next version is sure not to fit. The rest gets a warning.
exclude_for_node() {
    has_node_limits || return 0
    # shellcheck disable=SC2016 # these are awk's
    installed | matching "$work/exclude" not | match_node '(cause = conflict($1, $2, "999.999")) != "" {
        if (cause == "nvidia" ? upstream($2) == driver "" : $1 == "containerd.io" || cause == "cgroup" && manager == "pacman") print $1, cause
    }' manager="${manager:-}" - >"$work/for-node"
    cut -f 1 "$work/for-node" >>"$work/exclude"
}
# Give those packages their reason in $work/left, and say what to do. What the admin holds back is not mentioned.
report_left_for_node() { # the reason that they have so far
    [ -s "$work/for-node" ] || return 0
    awk -F '\t' -v OFS='\t' -v given="$1" -v found="$work/left-for-node" 'BEGIN { printf "" >found }
        FILENAME == ARGV[1] { cause[$1] = $2; next }
        ($1 in cause) && $4 == given { $4 = "node"; print $1, cause[$1] >found } { print }' "$work/for-node" "$work/left" >"$work/both" &&
        mv "$work/both" "$work/left"
    caution_by_cause left_for_node 'Not upgraded' <"$work/left-for-node"
}

# Warn of what in a plan may not fit the node, and on a node of a driver that its containers must follow.
# shellcheck disable=SC2016 # these are awk's
report_node_risks() { # plan
    if ! in_container; then
        [ -d "$root/etc/pve" ] || grep -q -s "^pve-manager$tab" "$work/before" || return 0
        awk -F '\t' "$awk_version"'$3 != "" && is_nvidia_driver($1, $2) && upstream($2) != upstream($3) { print $1, upstream($2), upstream($3); exit }' "$1" |
            while read -r package from to; do
                caution driver_update "NVIDIA $to" "$package" "NVIDIA's driver goes from $from to $to. After the node's next boot, containers that use the GPU need their libraries in that version: patch them then."
            done
        return 0
    fi
    if has_node_limits; then
        match_node '(cause = conflict($1, $2, $3)) != "" { print $1, cause }' "$1" | caution_by_cause node_mismatch 'Too new for the node'
    fi
    zfs_module=''
    [ ! -e "$root/dev/zfs" ] || zfs_module=$(cut -d . -f 1,2 "$root/sys/module/zfs/version" 2>/dev/null)
    awk -F '\t' -v OFS='\t' -v zfs="$zfs_module" -v limits="$node_limits," "$awk_version"'$2 == "" || $3 == "" { next }
        { split(upstream($2), old, "."); split(upstream($3), new, ".") }
        $1 ~ /^(zfsutils-linux|zfs|zfs-utils)$/ && zfs != "" && old[1] "." old[2] != new[1] "." new[2] && is_below(zfs, new[1] "." new[2]) {
            print "ZFS tools " new[1] "." new[2], $1, "The ZFS tools go to " new[1] "." new[2] ", but the node has ZFS " zfs ". Some commands may fail until the node is updated."
        }
        $1 == "systemd" && index(limits, ",no-nesting,") && old[1] != new[1] && new[1] + 0 >= 242 {
            print "systemd " new[1], $1, "systemd goes to " new[1] ", and this container has no nesting. If services or the console fail to start, enable nesting under Options > Features."
        }' "$1" | cautions node_mismatch
}

# shellcheck shell=sh disable=SC2034,SC2154
# The pins of dnf are exclusions in a marked block at the end of [main]. With best=True, one update that needs a pinned
# version would stop all updates, so the block also sets best=False.
dnf_conf=${root:-}/etc/dnf/dnf.conf
# awk: the file without the pins. Ansible and dnf config-manager may have put the administrator's settings into the block,
# even into its list, so a comment has a copy of that list.
# shellcheck disable=SC2016 # these are awk's
awk_unpinned='/^# BEGIN nanny-ops/ { in_block = 1; next } /^# END nanny-ops/ { in_block = 0; next } /^\[/ { in_block = 0 }
in_block && sub(/^# Pinned: /, "") { for (i = split($0, entry, ","); i > 0; i--) is_pin[entry[i]] = 1; next }
in_block && /^best=False$/ { next }
in_block && match($0, /^exclude(pkgs)?[ \t]*=/) {
    key = substr($0, 1, RLENGTH); $0 = substr($0, RLENGTH + 1); gsub(/,/, " "); list = ""
    for (i = 1; i <= NF; i++) if (!($i in is_pin)) list = list "," $i
    if (list == "" && NF) next
    $0 = key substr(list, 2)
}
{ print }'
removal="own=\$(awk '$awk_unpinned' $dnf_conf) && printf '%s\\n' \"\$own\" >$dnf_conf"

# Use the name of the program that "dnf" links to; asking it for its version would write logs.
case $(readlink -f "$(command -v dnf)") in
    *dnf5) five=true unfiltered='--setopt=disable_excludes=*' ;;
    *) five=false unfiltered=--disableexcludes=all ;;
esac

without_pins() {
    [ ! -e "$dnf_conf" ] || awk "$awk_unpinned" "$dnf_conf"
}
# Print the exclusions that dnf obeys: a line replaces the earlier lines with the same key.
applied_exclusions() {
    [ ! -e "$dnf_conf" ] || awk -F '[ \t]*=[ \t]*' '/^\[/ { is_main = /^\[main\]/ }
        is_main && $1 ~ /^exclude(pkgs)?$/ { list[$1] = $2 } END { for (key in list) print list[key] }' "$dnf_conf" | tr ', ' '\n'
}
# awk: the exclusion for a pin. It has no pattern for the architecture, since "1.el9.*" also matches the release 1.el9.1.
# shellcheck disable=SC2016 # these are awk's
awk_exclusion=$awk_plain_name'function exclusion() { return plain_name($1) ($2 ~ /^=/ ? "" : "-" ($2 ~ /:/ ? "" : "0:") $2) }
'
apply_pins() {
    list=$(awk "$awk_exclusion"'{ print exclusion() }' | sort -u | paste -s -d , -)
    own=$(without_pins) || return
    [ -n "$list" ] || { ! grep -q -s '^# BEGIN nanny-ops' "$dnf_conf" || replace_file "$dnf_conf" "$own"; return; }
    # A repeated key would replace the administrator's list, whereas the two spellings add up.
    key=$(printf '%s\n' "$own" | awk -F '[ \t]*=' '/^\[/ { is_main = /^\[main\]/ } is_main { used[$1] = 1 }
        END { print !("excludepkgs" in used) ? "excludepkgs" : !("exclude" in used) ? "exclude" : "" }')
    [ -n "$key" ] || { echo "$dnf_conf has both exclude and excludepkgs; move your exclusions into one of them." >&2; return 1; }
    content=$(printf '%s\n' "$own" | LIST=$list awk -v key="$key" 'function block() {
            print "# BEGIN nanny-ops: held and faulty versions. Each patch rewrites this block."
            print "# Pinned: " ENVIRON["LIST"] "\n" key "=" ENVIRON["LIST"] "\nbest=False\n# END nanny-ops"; is_written = 1 }
        /^\[/ { if (is_main && !is_written) block(); is_main = /^\[main\]/ } { print }
        END { if (!is_main && !is_written) print "[main]"; if (!is_written) block() }')
    [ "$content" = "$(cat "$dnf_conf" 2>/dev/null)" ] || replace_file "$dnf_conf" "$content"
}
obeyed_pins() {
    applied_exclusions >"$work/pin-applied"
    awk "$awk_exclusion"'FILENAME == ARGV[1] { applied[$0] = 1; next } NF && exclusion() in applied' "$work/pin-applied" -
}
# AlmaLinux and RHEL keep the versions between, of which dnf would take the newest that is not pinned.
newer_versions() { # names
    timeout 50 dnf -q "$unfiltered" '--setopt=*.skip_if_unavailable=True' repoquery --available --qf '%{name}|%{epoch}:%{version}-%{release}|%{arch}
' "$@" 2>/dev/null </dev/null | grep '|' | tr '|' '\t' | by_name | tr '\t' ' '
}
refresh_indexes() {
    timeout 45 dnf -q '--setopt=*.skip_if_unavailable=True' --refresh makecache
}

# shellcheck shell=sh disable=SC2034,SC2154
# The pins of dnf are exclusions in a marked block at the end of [main]. With best=True, one update that needs a pinned
# version would stop all updates, so the block also sets best=False.
dnf_conf=${root:-}/etc/dnf/dnf.conf
removal="sed -i --follow-symlinks '/^# BEGIN nanny-ops/,/^# END nanny-ops/d' $dnf_conf"

# Use the name of the program that "dnf" links to; asking it for its version would write logs.
case $(readlink -f "$(command -v dnf)") in
    *dnf5) five=true unfiltered='--setopt=disable_excludes=*' ;;
    *) five=false unfiltered=--disableexcludes=all ;;
esac

without_pins() {
    [ ! -e "$dnf_conf" ] || awk '/^# BEGIN nanny-ops/ { ours = 1; next } ours && /^# END nanny-ops/ { ours = 0; next }
        ours && /^(#|exclude|best=False)/ { next } { ours = 0; print }' "$dnf_conf"
}
# Print the exclusions of the block, unless a later line with the same key replaces them.
applied_block() {
    [ ! -e "$dnf_conf" ] || awk -F '[ \t]*=[ \t]*' '/^\[/ { is_main = /^\[main\]/ } /^# (BEGIN|END) nanny-ops/ { ours = /BEGIN/ }
        is_main && $1 ~ /^exclude(pkgs)?$/ { if (ours) { key = $1; list = $2 } else if ($1 == key) list = "" }
        END { if (list != "") print list }' "$dnf_conf" | tr ',' '\n'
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
            print key "=" ENVIRON["LIST"] "\nbest=False\n# END nanny-ops"; is_written = 1 }
        /^\[/ { if (is_main && !is_written) block(); is_main = /^\[main\]/ } { print }
        END { if (!is_main && !is_written) print "[main]"; if (!is_written) block() }')
    [ "$content" = "$(cat "$dnf_conf" 2>/dev/null)" ] || replace_file "$dnf_conf" "$content"
}
obeyed_pins() {
    applied_block >"$work/pin-applied"
    awk "$awk_exclusion"'FILENAME == ARGV[1] { applied[$0] = 1; next } NF && exclusion() in applied' "$work/pin-applied" -
}
# AlmaLinux and RHEL keep the versions between, of which dnf would take the newest that is not pinned.
newer_versions() { # names
    timeout 60 dnf -q "$unfiltered" '--setopt=*.skip_if_unavailable=True' repoquery --available --qf '%{name}|%{epoch}:%{version}-%{release}|%{arch}
' "$@" 2>/dev/null </dev/null | grep '|' | tr '|' '\t' | by_name | tr '\t' ' '
}

# shellcheck shell=sh disable=SC2034,SC2154
# The pins of zypper are locks with a comment. A lock of one version admits the next one, and removes nothing.

# Print the system's configuration. With ZYPP_CONF, libzypp reads no other file, so the drop-in files that it knows since
# 17.38 are joined here in its order: zypp.conf, then the others by name; a file in /etc hides its namesake in /usr/etc.
configuration() {
    {
        echo zypp.conf
        for file in "${root:-}"/usr/etc/zypp/zypp.conf.d/*.conf "${root:-}"/etc/zypp/zypp.conf.d/*.conf; do echo "zypp.conf.d/${file##*/}"; done | sort -u
    } | while read -r name; do
        file=${root:-}/etc/zypp/$name
        [ -e "$file" ] || file=${root:-}/usr/etc/zypp/$name
        if [ -r "$file" ]; then echo '[main]' && cat "$file" && echo; fi
    done
}
locks=$(configuration | sed -n 's/^[[:space:]]*locksfile\.path[[:space:]]*=[[:space:]]*//p' | tail -n 1)
locks=${root:-}${locks:-/etc/zypp/locks}
removal="sed -i --follow-symlinks -E '/./{H;\$!d};x;/\\ncomment: nanny-ops(\\n|\$)/d' $locks"

# zypper keeps the comment of a lock when it rewrites the file, but no other marks.
without_pins() {
    [ ! -e "$locks" ] || awk -v RS= '!/(^|\n)comment: nanny-ops(\n|$)/ { print "\n" $0 }' "$locks"
}
# "zypper patch" installs nothing while one patch needs a locked version. So a second lock matches the patches that
# contain the pinned version, or any version of a held package, also those that appear later.
apply_pins() {
    ours=$(awk "$awk_plain_name"'function lock(type, how, what) {
            print "\ntype: " type "\nmatch_type: " how "\ncase_sensitive: on\n" what "\ncomment: nanny-ops" }
        { name = plain_name($1) } seen[name, $2]++ { next }
        $2 ~ /^=/ { lock("package", "exact", "solvable_name: " name); lock("patch", "exact", "update_collection_name: " name); next }
        { lock("package\nversion: == " $2, "exact", "solvable_name: " name)
          sub(/^[0-9]+:/, "", $2); file = name "-" $2 "."; gsub(/[.+]/, "[&]", file); gsub(/\^/, ".", file)
          lock("patch", "regex", "update_collection_filename: ^" file "[^.]+[.]rpm$") }')
    case $ours in *'version: =='*) pin_warning "While a faulty version is pinned, the system's own 'zypper dup' may stop without \
installing anything. So may 'zypper patch', if another update needs that version. Patches by nanny-ops and 'zypper update' still work." ;; esac
    content=$(without_pins && printf '%s\n' "$ours") || return
    [ -n "$ours" ] || grep -q -s -x 'comment: nanny-ops' "$locks" || return 0
    # Without the empty line, a lock that is appended to the file would become a part of ours.
    [ "$content" = "$(cat "$locks" 2>/dev/null)" ] || replace_file "$locks" "$content
"
}
obeyed_pins() {
    [ ! -r "$locks" ] || awk -v RS= '/(^|\n)comment: nanny-ops(\n|$)/ && /solvable_name:/ { version = "="
        for (i = 1; i < NF; i++) if ($i == "solvable_name:") name = $(i + 1); else if ($i == "version:") version = $(i + ($(i + 1) ~ /^=/ ? 2 : 1))
        print name, version }' "$locks" >"$work/pin-applied"
    touch "$work/pin-applied"
    awk "$awk_plain_name"'FILENAME == ARGV[1] { applied[$1, $2] = 1; next } NF && (plain_name($1), $2 ~ /^=/ ? "=" : $2) in applied' "$work/pin-applied" -
}
# Leap keeps the versions between, of which zypper would take the newest that is not locked.
newer_versions() { # names
    # shellcheck disable=SC2046 # names hold no blanks
    timeout 50 zypper --non-interactive --no-refresh search --details --match-exact --type package \
        $(plain_names "$@") 2>/dev/null </dev/null | read_search | tr '\t' ' '
}
refresh_indexes() {
    timeout 45 zypper --non-interactive refresh
}
read_search() { # print name and version of each package that a repository has
    awk -F ' *[|] *' -v OFS='\t' '$3 == "package" && $6 !~ /System Packages|@System/ { print $2, $4, $5 }' | by_name
}

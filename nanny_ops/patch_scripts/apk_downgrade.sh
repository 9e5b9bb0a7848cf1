# shellcheck shell=sh disable=SC2034,SC2154
# The part of originals.sh that is apk's own.
suffix=apk

update_origins() { # plan
    list_own_repositories >/dev/null # after a failure, no update counts as the distribution's
    awk -F '\t' -v OFS='\t' "$awk_series$awk_address"'FILENAME == ARGV[1] { is_own[$0] = 1; next }
        { print $1, ((address($4) in is_own) && !is_new_series($2, $3) ? "distribution" : "vendor") }' "$work/own-repositories" "$1"
}
# apk lists a repository beside its database only for the very package that is installed. "apk fetch" takes the newest
# version of a name, so that package has to be the last one.
offered_versions() { # names
    apk_ --no-network policy "$@" || return
    awk -v OFS='\t' 'function flush() { if (is_installed && is_offered) print name, version }
        / policy:$/ { flush(); name = $1; is_installed = 0; next } /^  [^ ].*:$/ { version = $1; sub(/:$/, "", version); is_installed = is_offered = 0; next }
        /lib\/apk\/db\/installed/ { is_installed = 1; next } /^    / { is_offered = 1 } END { flush() }' "$said"
}
download() {
    # shellcheck disable=SC2046 # names hold no blanks
    apk_ fetch --output "$fetched_folder" $(cut -f 1 "$work/wanted")
}
note_configuration() { # apk moves no edited file aside
    :
}
begin_keeping() {
    :
}
take_downloads() {
    if $fetched; then set -- "$work/cache"; else set -- "$root/etc/apk/cache"; fi
    open_fetched && awk -F '\t' '$3 != "" { print $1 "-" $3 }' "$work/done" | while read -r package; do
        for file in "$1/$package".????????.apk; do [ ! -f "$file" ] || cp "$file" "$fetched_folder/$package.apk"; done
    done
}
original_files() {
    installed | while IFS="$tab" read -r name version; do
        file=$fetched_folder/$name-$version.apk
        if [ -f "$file" ] && apk verify "$file" >/dev/null 2>&1 </dev/null; then printf '%s\t%s\t%s\n' "$name" "$version" "$file"; fi
    done
}
# apk removes a package that nothing needs any more, so an added or removed package goes back with those that need it.
find_ties() {
    awk -F '\t' '$2 == "" || $3 == "" { found = 1 } END { exit !found }' "$work/plan" || return 0
    { cat "$records/installed" && echo && cat "$work/index"; } | awk -v OFS='\t' '
        FILENAME == ARGV[1] { split($0, step, "\t"); planned[step[1], step[2]] = planned[step[1], step[3]] = 1; if (step[2] == "" || step[3] == "") moves[step[1]] = 1; next }
        /^P:/ { name = substr($0, 3) } /^V:/ { is_planned = (name, substr($0, 3)) in planned; if (is_planned && name in moves) giver[name] = name }
        is_planned && /^[Dpi]:/ { kind = substr($0, 1, 1); $0 = substr($0, 3)
            for (i = 1; i <= NF; i++) { word = $i; sub(/[=<>~].*/, "", word); if (kind != "p") needs[name, word] = 1; else if (name in moves) giver[word] = name } }
        END { for (key in needs) { split(key, pair, SUBSEP); if (pair[2] in giver) print giver[pair[2]], pair[1] } }' "$work/plan" - >>"$work/ties"
}

how_to_unhold() { # package
    echo "Remove the version of $1 from /etc/apk/world"
}
# shellcheck disable=SC2086 # paths without blanks
try_way_back() {
    apk_ --no-network add --simulate $way_back || grep -q '^[0-9][0-9]* errors\{0,1\};' "$said" || return
    read_plan
}
# apk ties a package that it has from a file to that file for ever, by a checksum in the world file. So each such package
# is recorded with its earlier entries, in a file that outlasts a kill.
world=$root/etc/apk/world
awk_entry='function name(entry) { sub(/^!/, "", entry); sub(/[@=<>~].*/, "", entry); return entry }
'
# shellcheck disable=SC2086
install_way_back() {
    recorded=$(awk "$awk_entry"'FILENAME == ARGV[1] { if (/\t\//) entries[$1] = $1; next }
        { for (i = 1; i <= NF; i++) if (name($i) in entries) entries[name($i)] = entries[name($i)] " " $i }
        END { for (one in entries) print entries[one] }' "$work/way-back" "$world") && replace_file "$world.nanny-ops" "$recorded" || return
    apk_ --no-network add $way_back
    restore_world
}
restore_world() {
    [ -f "$world.nanny-ops" ] || return 0
    content=$(awk "$awk_entry"'FILENAME == ARGV[1] { earlier[$1] = $0; next } !/></ || !(name($0) in earlier) { print; next }
        { count = split(earlier[name($0)], entry, " "); for (i = 2; i <= count; i++) print entry[i] }
    ' "$world.nanny-ops" "$world") && replace_file "$world" "$content" && rm "$world.nanny-ops"
}

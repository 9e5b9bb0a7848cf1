# shellcheck shell=sh disable=SC2034,SC2154
# Install the planned packages, so that one broken package does not prevent the upgrade of the others.

# Packages that could not be downloaded: name, version, reason; from apt-get's output and the plan's URLs.
unfetched() { # arguments for apt-get
    grep -q 'Failed to fetch' "$work/errors" || return 0
    apt --print-uris "$@" >"$work/addresses" 2>/dev/null
    awk -F '\t' "$awk_words"'
    function base(path) { sub(/.*\//, "", path); return path }
    FILENAME == ARGV[1] {
        if (substr($0, 1, 1) != "\047") next
        split($0, quoted, "\047"); split(quoted[3], word, " ")
        split(word[1], part, "_"); version = part[2]; gsub(/%3[aA]/, ":", version); gsub(/%2[bB]/, "+", version)
        package[base(quoted[2])] = package[word[1]] = part[1] "\t" version
        next
    }
    /^(E|W|Error|Warning): Failed to fetch / {
        address = $0; sub(/^[^:]*: Failed to fetch /, "", address); why = address
        sub(/ .*/, "", address); why = words(substr(why, length(address) + 1)); gsub(/:\/\/[^\/@ ]*@/, "://", address)
        if (base(address) in package) print package[base(address)] "\t" address ": " why
    }' "$work/addresses" "$work/errors" | sort -u
}
# The same for packages from an unsigned but allowed repository, for which apt-get -y refuses the whole plan.
unauthenticated() {
    grep -q 'There were unauthenticated packages' "$work/errors" || return 0
    apt --download-only "$@" >"$work/simulation" 2>/dev/null
    section 'The following packages cannot be authenticated' "$work/simulation" | awk -F '\t' 'FILENAME == ARGV[1] { new[$1] = $3; next }
        $1 in new { print $1 "\t" new[$1] "\tits repository is not signed" }' "$work/plan" -
}
# The same for packages that dpkg refused to unpack and left unchanged.
refused_archives() {
    sed -n 's/^dpkg: error processing archive \(.*\) (--unpack).*/\1/p' "$work/errors" | sed 's|.*/apt-dpkg-install-[^/]*/[0-9]*-||; s|.*/||; s/_.*//' |
        awk -F '\t' 'FILENAME == ARGV[1] { new[$1] = $3; next } $1 in new { print $1 "\t" new[$1] "\tdpkg could not unpack it\tfailed" }' "$work/plan" -
}

# Follow a file until $work/over exists. A pipe would be simpler, but a service started by a package may keep it open
# forever, or die later when it is closed.
follow() { # file
    shown=0
    while :; do
        over=false
        if [ -e "$work/over" ] || ! kill -0 $$ 2>/dev/null; then over=true; fi
        size=$(wc -c <"$1")
        if [ "$size" -gt "$shown" ]; then tail -c "+$((shown + 1))" "$1" | head -c "$((size - shown))"; fi
        shown=$size
        if $over; then return; fi
        sleep 0.5
    done
}
# Run apt-get, and retry if another program took a lock in between. Both outputs are printed and also saved in order in
# $work/errors: a package script may report errors on either.
attempt() { # arguments for apt-get; its exit code is in "code"
    while :; do
        : >"$work/errors"
        rm -f "$work/over"
        (trap '' HUP INT TERM && follow "$work/errors") &
        follower=$!
        apt "$@" >>"$work/errors" 2>&1
        code=$?
        : >"$work/over"
        while kill -0 "$follower" 2>/dev/null; do wait "$follower"; done # a signal ends only the waiting
        if [ "$code" -eq 0 ]; then return; fi
        causes "$work/errors" >&2
        if [ -n "$stopped" ] || ! locked "$work/errors"; then return; fi
        wait_for_lock "$(lock_holder)" || return
    done
}

# If the script is stopped from now on, it still reports the changes so far.
report_when_stopped() {
    trap 'stopped=129' HUP
    trap 'stopped=130' INT
    trap 'stopped=143' TERM
}

# Install the plan. A version that cannot be downloaded or unpacked, or that a hook refuses, is barred, and the rest is
# planned again. Afterwards $work/barred lists such versions, "trouble" says why dpkg failed, and $work/failed has
# the notes on those packages.
carry_out() {
    round=0 trouble=''
    : >"$work/named"
    : >"$work/failed"
    while :; do
        cat "$work/plan" >>"$work/planned"
        cat "$work/names" >>"$work/named"
        sed -n 's/=.*//p' "$work/further" | tee -a "$work/auto-before" >>"$work/named"
        set --
        while read -r word; do set -- "$@" "$word"; done <"$work/command"
        # After dpkg, apt builds its binary cache again from that of the indexes, for a next command that is usually a
        # refresh and discards it. Without the latter's name apt leaves that to whoever needs it.
        if [ "$round" -eq 0 ] && [ -s "$binary_cache" ]; then attempt -o=Dir::Cache::srcpkgcache= "$@"; else attempt "$@"; fi
        round=$((round + 1))
        if [ "$code" -eq 0 ] || [ -n "$stopped" ] || [ "$round" -ge 10 ] || locked "$work/errors"; then return; fi
        {
            unfetched "$@"
            unauthenticated "$@"
            refused_by_hook
        } >"$work/more"
        if [ ! -s "$work/more" ]; then
            cause=$(describe_refusal)$(describe_cause "$work/errors")
            : >"$work/settled"
            configure_rest
            new_failures "$work/errors" "$work/settled" >"$work/failing"
            if [ -s "$work/stuck" ] && [ ! -s "$work/failing" ] && ! has_new_damage; then code=0 && return; fi
            refused_archives >"$work/more"
            if [ ! -s "$work/more" ] && configured_again; then continue; fi # apt-get may have stopped before the rest
            trouble=${trouble:-$cause}
            cat "$work/failing" >>"$work/failed"
            ! has_new_damage || restore_earlier || return
        fi
        # Planning exits its shell on failure; the changes so far must still be reported.
        if [ ! -s "$work/more" ] || ! another_plan; then return; fi
        [ -s "$work/plan" ] || { code=0 && return; }
        echo "Continuing without: $(cut -f 1 "$work/more" | tr '\n' ' ')"
        save_packages "$work/plan" # it may have other versions
    done
}
# shellcheck disable=SC2030 # view_lost is set for this plan only
another_plan() { # no new removals: a barred version may be what would have prevented them
    cat "$work/more" >>"$work/barred"
    (view_lost=true && limited_plan) >"$work/replanned" 2>&1
}

# The actual changes according to dpkg, with their repositories from the simulation.
report_changes() {
    known >"$work/known" || fail 100 "dpkg-query failed, so it is unknown which packages have changed."
    installed "$work/known" >"$work/after"
    awk -F '\t' 'FILENAME == ARGV[1] { rest[$1] = $4 "\t" $5 "\t" $6; next }
        FILENAME == ARGV[2] { old[$1] = $2; next }
        { new[$1] = $2; if (old[$1] != $2) print $1 "\t" old[$1] "\t" $2 "\t" rest[$1] }
        END { for (name in old) if (!(name in new)) print name "\t" old[name] "\t\t\t\t" }
    ' "$work/planned" "$work/before" "$work/after" | sort >"$work/changed"
    beside | comm -13 "$work/beside-before" - | sed "s|^[^ ]* *$root||" | notes conffile path
}
# Planned changes that were not made: barred versions with the reason, the others in "missed". An upgrade that the last
# plan no longer has depends on a barred version.
report_missing() {
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { done[$1, $3] = 1; next }
        FILENAME == ARGV[2] { barred[$1, $2] = $4 == "" ? "not_fetched" : $4; next }
        FILENAME == ARGV[3] { last[$1] = 1; next }
        $3 == "" || (($1, $3) in done) || seen[$1, $3]++ { next }
        ($1, $3) in barred { print $1, $2, $3, barred[$1, $3], $5; next }
        $2 != "" { print $1, $2, $3, ($1 in last ? "failed" : "kept_back"), $5 }
    ' "$work/changed" "$work/barred" "$work/plan" "$work/planned" | notes_left
    unfetched=$(awk -F '\t' '$4 == "" && ++count <= 10 { print $1 " " $2 " (" $3 ")" }' "$work/barred" | join ', ')
    [ -z "$unfetched" ] || partly="${partly:+$partly; }not downloaded, so not installed: $unfetched"
    missed=$(awk -F '\t' 'FILENAME == ARGV[1] { done[$1 "\t" $3] = 1; next } FILENAME == ARGV[2] { done[$1 "\t" $2] = 1; next }
        !($1 "\t" $3 in done) && !seen[$1]++ { print $1 }' "$work/changed" "$work/barred" "$work/planned" | head -n 20 | join ' ')
}

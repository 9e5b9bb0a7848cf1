# shellcheck shell=sh disable=SC2034,SC2154
# Refresh the repository indexes as apt-get does, leaving out repositories that are unreachable or refused.
#
# apt-get compares a repository with its previous index, and refuses a changed Origin, Label or Codename until a user
# accepts it. An empty directory has nothing to compare with, so every directory used here starts with symlinks to the
# system's indexes; apt-get replaces a symlink, never its target.

link_indexes() { # from folder, to folder
    find "$1" -maxdepth 1 ! -type d ! -name lock -exec sh -c 'to=$1 && shift && ln -s "$@" "$to/"' sh "$2" {} + 2>/dev/null
}

# apt-get prints "Err:" for each form of an index that a mirror lacks, and then tries the next form under the same number.
# Print its output without the errors that a "Get:" or "Hit:" of that number has made good, and without their reasons.
# Without a Release file it also asks for translations and the like, and ends each missing one with "Ign:".
without_recovered() { # output of apt-get update
    awk '{ line[NR] = $0; split($1, word, ":"); kind[NR] = word[1]; number[NR] = word[2] }
    /^(Get|Hit):[0-9]+ / || /^Ign:[0-9]+ / && !/ (Packages|(In)?Release)/ { fetched[number[NR]] = NR }
    END {
        for (i = 1; i <= NR; i++) {
            if (line[i] !~ /^ /) recovered = kind[i] == "Err" && fetched[number[i]] > i
            if (!recovered) print line[i]
        }
    }' "$1"
}

refresh() { # false if apt-get failed; its output, with only the errors that remain, is in $work/update
    # A dry run may not need the binary cache, or have it already; else the first command that needs it builds it.
    ! $dry_run || set -- -o=pkgCacheFile::Generate=false
    while :; do
        apt "$@" update >"$work/update-whole" 2>&1
        code=$?
        cat "$work/update-whole"
        without_recovered "$work/update-whole" >"$work/update"
        if [ "$code" -eq 0 ] || ! locked "$work/update"; then return "$code"; fi
        wait_for_lock "$(lock_holder)" || give_up "$work/update"
    done
}

# Each configured repository: the URL of its Release file's directory, and the filename prefix of its indexes.
repositories() {
    apt --print-uris update 2>/dev/null | sed -n "s/^'\(.*\/\)\(In\)\{0,1\}Release' \(.*_\)\(In\)\{0,1\}Release .*/\1$tab\3/p" | sort -u
}

# The repositories that apt-get did not refresh: name with the reason in brackets, filename prefix of the indexes, and
# "refused" if a user has to accept a change. An error line names the repository in one of three forms: "URI SUITE
# InRelease", "URI SUITE/COMPONENT ..." or the full URL; without "dists" and with slashes for blanks they are equal. An
# index with only a warning was still read. The lines of repositories that responded go to $work/alive.
unrefreshed() {
    awk -F '\t' -v alive="$work/alive" "$awk_words"'
    function plain(text) { gsub(/:\/\/[^\/@ ]*@/, "://", text); gsub(/ /, "/", text); gsub(/\/dists\//, "/", text); return text }
    function repository(line,    i, found) { # number of the one that is named; the longest name counts
        line = plain(line)
        for (i = 1; i <= count; i++) if (index(line, key[i]) && length(key[i]) > length(key[found])) found = i
        return found
    }
    function unknown(line) { # an unlisted repository, by its name in the line
        if (match(line, /\047[^\047]*\047/)) line = substr(line, RSTART + 1, RLENGTH - 2)
        else if (!match(line, /[a-z+]+:\/[^ ]*/)) return 0
        else line = line ~ /^Err/ ? substr(line, RSTART) : substr(line, RSTART, RLENGTH)
        sub(/[ \/](In)?Release.*/, "", line); sub(/\/dists\//, " ", line)
        line = words(line)
        if (line ~ /^(store|copy|rred|gpgv|sqv|xz|gzip|bzip2|lzma|lz4|zstd):/) return 0 # a file in transfer, named above
        name[++count] = line; key[count] = plain(line)
        return count
    }
    function because(one, cause, weight) {
        if (cause == "" || weight < weighs[one]) return
        why[one] = weight == weighs[one] && weight == 9 ? why[one] ", " cause : weight == weighs[one] ? why[one] : cause
        weighs[one] = weight
    }
    function change(line) {
        sub(/.*changed its /, "", line); gsub(/\047/, "", line); sub(/ for apt_preferences\(5\)/, "", line)
        sub(/ value from  to /, " value from nothing to ", line); sub(/ to $/, " to nothing", line); sub(/ value from /, " changed from ", line)
        return words(line)
    }
    FILENAME == ARGV[1] {
        key[++count] = plain($1); begins[count] = $2; name[count] = $1
        gsub(/:\/\/[^\/@ ]*@/, "://", name[count])
        if (sub(/\/dists\//, " ", name[count])) sub(/\/$/, "", name[count])
        else sub(/\/\.\/$/, " ./", name[count])
        next
    }
    /^ / { # the reason may continue over several lines
        if (!failed || weighs[failed] > 4 || /Hashes of |^ *- [A-Za-z0-9]*:|Last modification|Release file created/) next
        if (continued && /^ *Unable to connect to /) next # apt 3 repeats the line before in fewer words
        if (continued && !index(why[failed], words($0))) why[failed] = words(why[failed] "; " words($0))
        else if (weighs[failed] < 4) { because(failed, words($0), 4); continued = 1 }
        next
    }
    { failed = continued = 0 }
    /^(Hit|Get):[0-9]+ / { answer[++answers] = plain($0); next }
    /^Err:[0-9]+ / { failed = repository($0); if (!failed) failed = unknown($0); dead[failed] = 1; next }
    /^(E|W|Error|Warning): / { one = repository($0) }
    /^(E|Error): ((The r|R)epository|Release file for|OpenPGP|GPG error)|^(E|W|Error|Warning): Failed to fetch/ {
        if (!one) one = unknown($0)
        if (one) dead[one] = 1
        if ($0 ~ / changed its /) because(one, change($0), 9)
        if ($0 ~ /not have a Release file|no longer has a Release file/) because(one, "it has no Release file", 2)
        if ($0 ~ /(is not|no longer) signed/) because(one, "it is not signed by a trusted key", 1)
    }
    /^(E|W|Error|Warning): / && one && /(GPG error|signature verification failed|during the signature)/ {
        line = $0; sub(/.*Release: /, "", line); because(one, words(line), 3)
    }
    /^(E|W|Error|Warning): Release file for .* is not valid yet/ { because(one, "its index is not valid yet: check the clock of this machine", 8) }
    /^(E|W|Error|Warning): Release file for .* is expired/ { because(one, "its index has expired, or the clock of this machine is wrong", 8) }
    END {
        for (i = 1; i <= count; i++) if (i in dead) {
            advice = weighs[i] == 9 ? "; to accept that: apt-get update --allow-releaseinfo-change" : ""
            print name[i] (why[i] == "" ? "" : " (" why[i] advice ")") "\t" begins[i] "\t" (weighs[i] == 9 ? "refused" : "")
        }
        for (i = 1; i <= answers; i++) { # a refused repository did respond
            gone = 0
            for (one in dead) if (weighs[one] != 9 && index(answer[i], key[one])) gone = 1
            if (!gone) print answer[i] >alive
        }
    }' "$work/repositories" "$work/update"
}

# The file names of the indexes of some repositories. The longest matching prefix wins.
indexes_of() { # lines of unrefreshed, folder
    find "$2" -maxdepth 1 ! -type d | sed 's|.*/||' >"$work/indexes"
    awk -F '\t' 'FILENAME == ARGV[1] { begins[$2] = 1; next } FILENAME == ARGV[2] { if ($2 != "") dead[$2] = 1; next }
        { best = ""; for (one in begins) if (index($0, one) == 1 && length(one) > length(best)) best = one }
        best in dead' "$work/repositories" "$1" "$work/indexes"
}
# Remove those from a private directory.
leave_out() { # lines of unrefreshed, folder
    indexes_of "$@" >"$work/left-out"
    while read -r file; do rm -f "$2/$file"; done <"$work/left-out"
}

# Restore the Release files of refused repositories. apt 2.2 and older replaces unsigned ones anyway, and would accept
# the change in its next run.
put_back() {
    awk -F '\t' '$3 == "refused" && $2 != "" { print $2 }' "$work/dead" | while read -r begins; do
        for file in "$work/releases/$begins"*Release; do
            [ ! -f "$file" ] || cmp -s "$file" "$system_lists/${file##*/}" || cp -p "$file" "$system_lists"
        done
    done
}

# Refresh, and continue with only the repositories that responded: a stale index names packages that can no longer be
# fetched. "partly" reports what is missing; "view_lost" means that a previously known repository is missing.
read_indexes() {
    if $dry_run; then
        if open_cache; then private=$kept; fi
        lists=$private/lists
        write_configuration
        if ! $keeping || [ ! -d "$lists" ]; then mkdir -p "$lists" && link_indexes "$system_lists" "$lists"; fi
        mkdir -p "$lists/partial" || fail 100 "/var/tmp is not writable."
    else
        if open_cache; then hand_over_indexes; fi
        mkdir "$work/releases"
        find "$system_lists" -maxdepth 1 -name '*Release' -exec cp -p {} "$work/releases" \; 2>/dev/null
    fi
    if refresh; then code=0; fi
    # A misspelt component in a source is only a warning to apt-get, although nothing is read from it.
    sed -n 's/^W: \(Skipping acquire of configured file\)/\1/p' "$work/update" | sort -u | notes warning text
    if [ "$code" -eq 0 ] && ! grep -q -E '^(Err:|[EW]: Failed to fetch)' "$work/update"; then
        [ -n "$(find "$lists" -maxdepth 1 ! -type d ! -name lock | head -n 1)" ] ||
            partly="no package repository is configured, so available updates are unknown; $(own_sources_advice)"
        return
    fi
    ! grep -q 'Problem executing scripts' "$work/update" ||
        caution refresh_hook 'apt-get update' '' "A hook of apt-get update failed$(describe_cause "$work/update"). Look for it in /etc/apt/apt.conf.d."
    repositories >"$work/repositories"
    unrefreshed | with_advice >"$work/dead"
    if [ ! -s "$work/dead" ]; then # a hook has failed, but all indexes were fetched; or none was tried
        ! grep -q 'Could not open lock' "$work/update" || fail 100 "apt-get has no permission to refresh its indexes$(describe_cause "$work/update")."
        grep -q 'Problem executing scripts' "$work/update" ||
            fail_refresh "the package indexes could not be refreshed$(describe_cause "$work/update")."
        return
    fi
    continue_without
}
continue_without() { # the repositories in $work/dead
    if ! $dry_run; then
        put_back
        link_indexes "$lists" "$work/lists"
        lists=$work/lists
        echo "Dir::State::lists \"$work/lists\";" | tee -a "$work/plain.conf" >>"$work/apt.conf"
    fi
    leave_out "$work/dead" "$lists"
    ! grep -q Packages "$work/left-out" || view_lost=true
    cut -f 1 "$work/dead" | notes not_refreshed repository
    partly=$(cut -f 1 "$work/dead" | head -n 5 | join '; ')
    others=$(($(wc -l <"$work/dead") - 5))
    [ "$others" -le 0 ] || partly="$partly; and $others more"
    ! distribution_is_unreached || is_cut_off=true
    [ -s "$work/alive" ] || fail_refresh "the package indexes could not be refreshed: $partly"
    partly="not refreshed, so their updates are unknown: $partly"
    echo "$partly"
}
# Whether a repository of the distribution itself is out of reach. That of a vendor may be gone for good, and the
# updates that matter most do not come from it.
distribution_is_unreached() {
    while IFS="$tab" read -r repository begins _; do
        printf '%s\n' "$repository" | names_outage || continue
        case ${repository%% (*} in *.debian.org/* | *.ubuntu.com/* | *.devuan.org/* | *\ *-security) return 0 ;; esac
        [ -n "$begins" ] || continue
        ! grep -q -s -x -E 'Origin: (Debian|Ubuntu|Devuan|Raspbian)' "$system_lists$begins"*Release || return 0
    done <"$work/dead"
    return 1
}

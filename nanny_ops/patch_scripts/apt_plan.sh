# shellcheck shell=sh disable=SC2034,SC2154
# Plan an upgrade: all available upgrades, the requested ones, and what apt-get would do for them.

# From apt-get's simulation: name, old version, new version, repository; separated by tabs. No new version is a removal.
simulated() {
    awk '$1 == "Inst" || $1 == "Remv" {
        line = $0; old = ""; rest = line
        sub(/^(Inst|Remv) [^ ]+ /, "", rest)
        if (substr(rest, 1, 1) == "[") { old = rest; sub(/\].*/, "", old); old = substr(old, 2); sub(/^\[[^]]*\] /, "", rest) }
        if ($1 == "Remv") { print $2 "\t" old "\t\t"; next }
        new = substr(rest, 2); sub(/[ )].*/, "", new)
        from = rest; sub(/^\([^ ]+ /, "", from); sub(/ *\[[^]]*\]\).*/, "", from)
        print $2 "\t" old "\t" new "\t" from
    }' "$1"
}

# A human-readable plan, one step per line.
readable() {
    awk -F '\t' '{ print ($2 == "" ? "install " $1 " " $3 : $3 == "" ? "remove " $1 " " $2 : "upgrade " $1 " " $2 " -> " $3) ($4 == "" ? "" : " (" $4 ")") }'
}
# The names below one of apt-get's headings.
section() { # heading, output of apt-get
    awk -v heading="$1" 'index($0, heading) { on = 1; next } /^This should NOT/ { next } /^[^ ]/ { on = 0 }
        on { gsub(/\([^)]*\)|\*/, ""); for (i = 1; i <= NF; i++) print $i }' "$2"
}

# Packages that must not be removed: each Proxmox product depends on one package.
products='proxmox-ve|pve-manager|proxmox-backup|proxmox-backup-server|proxmox-mailgateway|proxmox-mailgateway-container|proxmox-datacenter-manager'
guarded() { # a simulation: print the guarded and essential packages that it removes
    {
        simulated "$1" | awk -F '\t' '$3 == "" { print $1 }' | grep -x -E "$products"
        section 'The following essential packages will be removed' "$1"
    } | sort -u | join ', '
}

# A full upgrade prefers removing an excluded package to keeping another one back, and respects only holds. So it is
# simulated with a dpkg status in which excluded packages are held; "held" has the options for that.
hold_excluded() {
    held=''
    if ! $dist_upgrade || [ ! -s "$work/pinned" ]; then return; fi
    awk "$awk_matches"'FILENAME == ARGV[1] { sub(/^=/, ""); sub(/:.*/, ""); out[$1] = 1; next }
        /^Package: / { excluded = 0; for (entry in out) if (matches($2, entry)) excluded = 1 }
        excluded && /^Status: install / { sub(/install/, "hold") }
        { print }' "$work/pinned" "$status" >"$work/status"
    held="-o=Dir::State::status=$work/status -o=Dir::Cache::pkgcache="
}

# Simulate the upgrade of all packages, to $work/all; "upgrade" has the words for apt-get.
simulate_all() {
    write_preferences
    hold_excluded
    if $dist_upgrade; then upgrade=dist-upgrade; else upgrade='--with-new-pkgs upgrade'; fi
    if [ -s "$work/solution" ] && grep -q -e '-$' "$work/solution"; then upgrade=upgrade; fi # with new packages it allows no removal at all
    # Show here what -y would refuse; it is left out below. Nobody reads the planner's compressed log of a simulation.
    # shellcheck disable=SC2086 # options without blanks
    remembered apt -s $held -o=APT::Get::allow-downgrades=true -o=APT::Get::allow-remove-essential=true \
        -o=Dir::Log::Planner= $upgrade >"$work/all" 2>"$work/errors"
}

plan() {
    : >"$work/blocked"
    decide_replacements
    plan_upgrades
}
# Find all available upgrades, select the requested ones, then simulate apt-get for those.
plan_upgrades() {
    $simulated_all || simulate_all || {
        cat "$work/errors" >&2
        fail "$refused" "apt-get cannot plan an upgrade$(describe_cause "$work/all" "$work/errors")."
    }
    simulated_all=false
    simulated "$work/all" >"$work/possible"
    if [ -s "$work/pinned" ] || [ -s "$work/withheld" ]; then # what the exclusions change
        # shellcheck disable=SC2086
        remembered apt-get -q -s -c "$work/plain.conf" $upgrade </dev/null >"$work/simulation" 2>/dev/null
        simulated "$work/simulation"
    else
        cat "$work/possible"
    fi >"$work/unrestricted"
    : >"$work/unneeded"
    if $autoremove; then # a package named for an upgrade counts as needed
        remembered apt -s autoremove >"$work/simulation" 2>/dev/null
        simulated "$work/simulation" >"$work/unneeded"
    fi
    choose
    if leave_blocked_releases || ! choose_replacements; then
        plan_upgrades
        return
    fi
    : >"$work/plan"
    : >"$work/further"
    : >"$work/simulation"
    if all_chosen; then # these versions are known to need nothing else, and apt-get may add nothing to them
        {
            echo --no-install-recommends
            compose --no-remove
        } >"$work/command"
        cp "$work/all" "$work/simulation"
    elif [ -s "$work/chosen" ] || [ -s "$work/solution" ]; then
        # With --auto-remove, only packages that are no longer needed are removed.
        if $autoremove && ! allows_removals; then simulate_words --no-remove; fi
        compose >"$work/command"
        simulate_words
    elif $autoremove; then
        echo autoremove >"$work/command"
        simulate_words
    fi
    if wants_all; then add_further_steps; fi
    [ -s "$work/simulation" ] || return 0
    if $dist_upgrade && ! may_remove; then
        dist_upgrade=false
        plan
        return
    fi
    simulated "$work/simulation" | add_knowledge >"$work/plan"
    [ -s "$work/pinned" ] || return 0
    broken=$(awk -F '\t' "$awk_named"'FILENAME == ARGV[1] { out[$1] = 1; next } named(out) { print $1; exit }' \
        "$work/pinned" "$work/plan")
    [ -z "$broken" ] || fail 100 "$broken is excluded, but these packages cannot be upgraded without it."
}
allows_removals() {
    $dist_upgrade || has_replacements
}
# Whether the chosen upgrades are all that was simulated. New packages and removals are apt-get's own choice, which may
# be another one for the command that names the upgrades.
all_chosen() {
    ! $autoremove && ! has_replacements && [ -s "$work/chosen" ] && [ ! -s "$work/solution" ] &&
        [ "$(wc -l <"$work/chosen")" -eq "$(wc -l <"$work/possible")" ]
}
# Whether the result must be that of apt's own upgrade. It cannot be if a downgrade or the upgrade of an unneeded package
# is left out, since apt does not say which of its other steps serve only those.
wants_all() {
    ! $only_given && ! $security_only && ! has_replacements && [ ! -s "$work/solution" ] &&
        [ "$(wc -l <"$work/chosen")" -eq "$(awk -F '\t' '$2 != "" && $3 != "" && $2 != $3' "$work/possible" | wc -l)" ]
}
# Name the steps of apt's own upgrade that the named upgrades do not bring along, such as a new Essential package.
# Running that upgrade itself would ignore the holds of hold_excluded, and take unchecked versions after another refresh.
# A named package can displace one that came along before, so this may take several rounds.
add_further_steps() {
    while missing_steps >"$work/missing-steps" && [ -s "$work/missing-steps" ]; do
        cat "$work/missing-steps" >>"$work/further"
        compose >"$work/command"
        simulate_words
    done
}
# Print these steps as arguments for apt-get, each in one round only. "NAME-" also keeps out a package that apt would not add.
missing_steps() {
    simulated "$work/simulation" | awk -F '\t' 'function name(word) { if (!(word in named)) print word }
        FILENAME == ARGV[1] { named[$0] = 1; next }
        { step = $3 == "" ? $1 "-" : $1 "=" $3 }
        FILENAME != ARGV[3] { planned[step] = 1; if ($2 == "") surplus[$1] = 1; next }
        { delete surplus[$1] }
        ($2 == "" || $3 == "") && !(step in planned) { name(step) }
        END { for (package in surplus) name(package "-") }' "$work/further" - "$work/possible"
}
replan() {
    plan
}
limited_plan() {
    plan
    limit_plan "$work/plan" "$work/before"
}
# Select the requested upgrades. A reinstall of the same version is not an upgrade: apt-get repeats it in every run if
# the index's fields differ from the package's. A downgrade, as by a pin above 1000, makes apt-get -y refuse the whole
# plan.
choose() {
    section 'The following packages will be DOWNGRADED' "$work/all" >"$work/downgrades"
    awk -F '\t' -v only="$only_given" -v wanted_security="$security_only" -v classified="$has_security" "$awk_named$awk_security"'
        FILENAME == ARGV[2] { wanted[$1] = 1; next }
        FILENAME == ARGV[3] || FILENAME == ARGV[4] { unwanted[$1] = 1; next }
        $2 == "" || $3 == "" || $2 == $3 || ($1 in unwanted) { next }
        only == "true" && !named(wanted) { next }
        wanted_security == "true" && !may_be_fix(security($1, $3, $4), $4) { next }
        { print $1 "=" $3 }
    ' "$work/versions" "$work/only" "$work/unneeded" "$work/downgrades" "$work/possible" >"$work/chosen"
    sed 's/=.*//' "$work/chosen" >"$work/names"
}
# Whether the simulated removals are acceptable. They are not while a previously known repository is missing, since its
# packages would be removed for lack of their new versions, nor if only an exclusion makes them necessary, and never
# for an essential package. Removing a Proxmox product aborts the run, since its vendor supports only the full upgrade.
may_remove() {
    simulated "$work/simulation" | awk -F '\t' 'FILENAME == ARGV[1] { unneeded[$1] = 1; next } $3 == "" && !($1 in unneeded) { print $1 }
    ' "$work/unneeded" - >"$work/removals"
    [ -s "$work/removals" ] || return 0
    forced=$(awk -F '\t' '$3 != "" { next } FILENAME == ARGV[1] { goes[$1] = 1; next } !($1 in goes) { print $1 }
    ' "$work/unrestricted" "$work/possible" | grep -x -F -f "$work/removals" | join ' ')
    if [ -n "$forced" ] && { [ -s "$work/pinned" ] || [ -s "$work/withheld" ]; }; then
        echo "Upgrades that remove packages are left, because the exclusions would cost these packages: $forced"
        return 1
    fi
    danger=$(guarded "$work/simulation")
    if [ -n "$danger" ] && [ -n "$product" ]; then
        simulated "$work/simulation" | add_knowledge >"$work/plan"
        readable <"$work/plan"
        refuse "refused: this upgrade would remove $danger. Check that all repositories are configured for this release; 'apt-get -s full-upgrade' shows the plan."
    fi
    if [ -n "$danger" ]; then
        why="they would remove $danger"
    elif $view_lost; then
        why="a repository could not be refreshed"
    elif [ -n "${other_releases:-}" ] && ! offers_base_system; then
        why="the sources of the installed release are missing"
    else
        return 0
    fi
    partly="${partly:+$partly; }upgrades that remove packages ($(join ' ' <"$work/removals")) were skipped, because $why"
    return 1
}
# End without a change; a dry run lists what is refused.
refuse() { # sentence
    $dry_run || fail 100 "$1"
    echo "$self: $1" >&2
    changes <"$work/plan"
    exit 100
}
# The apt-get command, one argument per line. Broken dependencies need their solution as further arguments.
compose() { # --no-remove, or what the options say
    [ -s "$work/solution" ] || [ -s "$work/further" ] || echo --only-upgrade
    if [ $# -gt 0 ]; then
        echo "$1"
    elif $autoremove; then
        echo --auto-remove
    elif ! allows_removals && [ ! -s "$work/solution" ]; then
        echo --no-remove
    fi
    echo install
    cat "$work/chosen" "$work/further" "$work/solution"
}
simulate_words() { # an argument for compose; without it, the existing command
    if [ $# -gt 0 ]; then compose "$1" >"$work/command"; fi
    set --
    while read -r word; do set -- "$@" "$word"; done <"$work/command"
    remembered apt -s -o=APT::Get::allow-remove-essential=true "$@" >"$work/simulation" 2>"$work/errors" && return
    cat "$work/simulation" "$work/errors" >&2
    fail "$refused" "apt-get cannot upgrade these packages without removing others$(describe_cause "$work/simulation" "$work/errors")."
}
# Add the security flag and download size to each line of a plan, and write the KiB that each package takes unpacked to
# $work/unpacked, as far as the indexes report. An upgrade does not download what is in apt's archive already.
add_knowledge() {
    awk -F '\t' '$2 == "" || $2 != $3' >"$work/steps"
    # shellcheck disable=SC2046 # names and versions hold no blanks
    remembered apt-cache -c "$work/apt.conf" show $(awk -F '\t' '$3 != "" { print $1 "=" $3 }' "$work/steps") \
        </dev/null >"$work/records" 2>/dev/null
    { $dry_run || (cd "$archives" && stat -c '%n %s' -- *.deb); } >"$work/archived" 2>/dev/null
    : >"$work/unpacked"
    awk -F '\t' -v OFS='\t' -v classified="$has_security" -v native="$native" -v unpacked="$work/unpacked" "$awk_security"'
        FILENAME == ARGV[2] { archived[$0] = 1; next }
        FILENAME == ARGV[3] {
            split($0, word, " ")
            if ($0 ~ /^(Package|Version|Architecture|Size|Installed-Size): /) field[word[1]] = word[2]
            if ($0 != "") next
            name = field["Package:"]; architecture = field["Architecture:"]
            file = name "_" field["Version:"] "_" architecture ".deb " field["Size:"]; gsub(/:/, "%3a", file)
            if (architecture != native && architecture != "all") name = name ":" architecture
            if (field["Size:"] ~ /^[0-9]+$/) size[name] = (file in archived) ? 0 : field["Size:"]
            if (field["Installed-Size:"] ~ /^[0-9]+$/) print name, field["Installed-Size:"] >unpacked
            split("", field)
            next
        }
        { print $1, $2, $3, $4, ($3 == "" ? "" : security($1, $3, $4)), ($3 == "" ? "" : size[$1]) }
    ' "$work/versions" "$work/archived" "$work/records" "$work/steps"
}

# Packages of the plan that would prompt about a configuration file, because it was changed differently here and in the
# new version. So would a file deleted here and changed there, and a new file that collides with a local one.
asking() {
    dpkg-query -W -f='${binary:Package}\n${Conffiles}\n' | awk -v native="$native" '
        /^[^ ]/ { package = $1; sub(":" native "$", "", package) }
        /^ / && $2 ~ /^[0-9a-f]+$/ && $3 == "" { print package "\t" $1 "\t" $2 }' >"$work/conffiles"
    while IFS="$tab" read -r name old new rest; do
        if [ -z "$old" ] || [ -z "$new" ]; then continue; fi
        awk -F '\t' -v name="$name" '$1 == name { print $2 "\t" $3 }' "$work/conffiles" >"$work/own"
        if edited && fetched "$name=$new" && asks; then echo "=$name"; fi
    done <"$work/plan"
}
checksum() { # file
    md5sum <"$1" 2>/dev/null | cut -d ' ' -f 1
}
# Whether any configuration file of this package was modified.
edited() {
    while IFS="$tab" read -r path old; do
        [ "$(checksum "$path")" = "$old" ] || return 0
    done <"$work/own"
    return 1
}
fetched() { # name=version; as the one file in the folder
    rm -f "$work/debs"/*
    (cd "$work/debs" && apt download "$1") >"$work/errors" 2>&1 && set -- "$work/debs"/*.deb && [ -f "$1" ] && return
    echo "${1%%=*}: could not be downloaded for a check of its configuration files$(describe_cause "$work/errors")"
    return 1
}
asks() {
    "$dpkg-deb" --info "$work/debs"/*.deb conffiles >"$work/new" 2>/dev/null || return 1
    while read -r path flag; do
        case $path in /*) [ -z "$flag" ] || continue ;; *) continue ;; esac
        came=$(awk -F '\t' -v path="$path" '$1 == path { print $2 }' "$work/own")
        here=$([ -f "$path" ] && checksum "$path")
        [ "$here" != "$came" ] || continue # not touched, or in neither
        [ -n "$here$came" ] || continue
        offered=$("$dpkg-deb" --fsys-tarfile "$work/debs"/*.deb | tar -xOf - ".$path" 2>/dev/null | md5sum | cut -d ' ' -f 1)
        [ "$offered" = "$came" ] || [ "$offered" = "$here" ] || return 0
    done <"$work/new"
    return 1
}

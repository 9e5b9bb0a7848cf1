# shellcheck shell=sh disable=SC2034,SC2154
# Code shared by the dnf, yum and zypper scripts: all calls of rpm itself. Included after steps.sh and rpm_packages.sh.

installed() {
    rpm -qa --qf "$rpm_format" 2>"$work/rpm-errors" | grep -v '^gpg-pubkey	' >"$work/rpm-list"
    [ -s "$work/rpm-list" ] || return 1
    by_name <"$work/rpm-list" | sort
}

# The origin is the vendor. An rpm from before modules has no such tag, and refuses a format with it.
list_inventory() {
    fields="${rpm_format%??}\\t%{SOURCERPM}\\t%{VENDOR}"
    if rpm --querytags | grep -q -x MODULARITYLABEL; then fields="$fields\\t%{MODULARITYLABEL}"; fi
    rpm -qa --qf "$fields\\n" >"$work/inventory-query" || return
    awk -F '\t' -v OFS='\t' '$1 != "gpg-pubkey" {
        for (i = 3; i <= 6; i++) if ($i == "(none)") $i = ""
        sub(/^0:/, "", $2); epoch = substr($2, 1, index($2, ":")); source = version = ""
        if (sub(/\.(no)?src\.rpm$/, "", $4) && match($4, /-[^-]+-[^-]+$/)) { source = substr($4, 1, RSTART - 1); version = epoch substr($4, RSTART + 1) }
        print $1, $2, $3, source, version, (split($6, label, ":") > 1 ? label[1] ":" label[2] : ""), $5 }' "$work/inventory-query"
}
package_files() {
    { rpm -qa --qf '[%{=NAME}\t%{FILENAMES}\n]' || mark_code_unread; } | grep -F -f "$work/stems"
}
install_times() {
    rpm -qa --qf '%{NAME}\t%{INSTALLTIME}\n'
}

# The older versions, in rpm's notation, of packages that are installed twice but allow only one version. They are left
# by a transaction that was interrupted between installing the new version and erasing the old one.
doubled() {
    rpm -qa --qf '%{INSTALLTIME}\t%{NAME}.%{ARCH}\t%{NAME}-%{VERSION}-%{RELEASE}.%{ARCH}\n' 2>/dev/null |
        grep -v -E '	(gpg-pubkey|kernel|installonlypkg)' | sed 's/\(x86_64\)_v[0-9]	/\1	/' | sort -t '	' -k 2,2 -k 1,1rn |
        awk -F '\t' '$2 == last { print $3 } { last = $2 }' >"$work/doubled"
    # Kernels and their modules declare in their provides that several versions can be installed.
    [ -s "$work/doubled" ] || return 1
    while read -r package; do
        rpm -q --provides "$package" 2>/dev/null | grep -q -E '^(installonlypkg|multiversion)\(' || echo "$package"
    done <"$work/doubled" >"$work/doubled-wrong"
    [ -s "$work/doubled-wrong" ]
}

unfinished_packages() {
    if doubled; then sed "s/-[^-]*-[^-]*\.\([^.]*\)\$/$tab$tab\1/" "$work/doubled-wrong" | by_name; fi
}
half_done() {
    if doubled; then
        tr '\n' ' ' <"$work/doubled-wrong" | sed 's/^/packages installed in two versions; these are the older ones: /; s/ $//'
    fi
}

# Find an interrupted transaction; repair it with --repair, else exit with 6.
check_interrupted() {
    if ! rpm -q --quiet rpm 2>"$work/rpm-errors" && [ -s "$work/rpm-errors" ]; then
        cut_short "the rpm database cannot be read: $(head -n 1 "$work/rpm-errors")" rpm --rebuilddb
    fi
    what=$(half_done)
    if [ -n "$what" ]; then
        # Finish the interrupted transaction; rpm keeps the files that the newer version also owns.
        # shellcheck disable=SC2046 # names hold no blanks
        cut_short "$what" rpm -e --nodeps $(cat "$work/doubled-wrong")
    fi
}

# awk: bytes of a rounded size and its unit.
awk_bytes='function bytes(number, unit,    place) {
    if (number !~ /^[0-9.]+$/) return ""
    for (place = index("kMGT", substr(unit, 1, 1) == "K" ? "k" : substr(unit, 1, 1)); unit != "" && place > 0; place--) number *= 1024
    return sprintf("%.0f", number)
}
'

# Parse the transaction table of dnf 4 and yum, which wraps after long names: section, name, architecture, version,
# repository, bytes. The size ends a row; its unit is a separate field or missing.
rpm_table() {
    awk -v OFS='\t' "$awk_bytes"'/^[A-Z][A-Za-z ]*:$/ { section = $0; sub(/:$/, "", section); n = 0; next }
        /^(Transaction Summary|Total |Is this ok)/ { section = ""; n = 0 }
        section == "" || NF == 0 { next }
        /^[[:space:]]+replacing/ { n = 0
            part = $2; sub(/\.[^.]*$/, "", part)
            print "Replacing", part, substr($2, length(part) + 2), $3, "-"; next }
        { for (i = 1; i <= NF; i++) word[++n] = $i
            if (n < 5) next
            print section, word[1], word[2], word[3], word[4], bytes(word[5], n > 5 ? word[6] : ""); n = 0 }' "$1"
}

# Of the names on stdin, those with a configuration file that an administrator has changed.
rpm_modified() {
    while read -r name; do
        if rpm -V --nodeps --nodigest --nosignature "$name" 2>/dev/null | grep -q -E '^..5[^ ]* +c '; then echo "$name"; fi
    done
}

# As overwritten.sh describes it. Only packages with a file of another size or date are read in full.
# shellcheck disable=SC2046 # names hold no blanks
changed_files() {
    differing_files '[ST]' --nofiledigest $(cat "$1") >"$work/suspects" || return
    [ -s "$work/suspects" ] || return 0
    rpm -q --qf '[%{=NAME}\t%{FILENAMES}\n]' $(cat "$1") >"$work/file-owners" || return
    with_owners "$work/suspects" | cut -f 1 | sort -u >"$work/to-verify"
    [ -s "$work/to-verify" ] || return 0
    differing_files 5 $(cat "$work/to-verify") >"$work/suspects" && with_owners "$work/suspects"
}
# A configuration file, a document or a ghost has a letter before its path. The exit code is also 1 for a difference.
differing_files() { # pattern of rpm's flags, arguments
    flags=$1
    shift
    rpm -V --nodeps --noscripts "$@" >"$work/verified" 2>"$work/verify-errors" ||
        { [ -s "$work/verified" ] && ! grep -q '^error: ' "$work/verify-errors"; } || return 1
    sed -n "s|^[^ ]*${flags}[^ ]*    /|/|p" "$work/verified"
}
with_owners() { # file of paths
    awk -F '\t' 'FILENAME == ARGV[1] { is_listed[$0] = 1; next } $2 in is_listed' "$1" "$work/file-owners"
}

# Whether each package is a security update, by the names in $work/security: null where unknown ($has_security).
flagged() {
    awk -F '\t' -v OFS='\t' -v classified="$has_security" "$awk_plain_name"'FILENAME == ARGV[1] { secure[$1] = 1; next }
        { $5 = classified != "true" || $3 == "" ? "null" : (plain_name($1) in secure ? "true" : "false"); print }' "$work/security" -
}

# Extract the name from the last name-version-release.architecture on each line of an advisory list.
packages_in() {
    awk '{ for (i = NF; i > 0; i--) if ($i ~ /^[A-Za-z0-9_].*-[^-]+-[^-]+\.[a-z0-9_]+$/) {
        sub(/-[^-]*-[^-]*$/, "", $i); print $i; next } }' "$1" | sort -u
}

# Convert a transaction's rows ($work/table) to a plan. New kernels are installed next to the old ones.
planned() { # file
    awk -F '\t' -v OFS='\t' '$1 ~ /^(Upgrading|Updating|Installing|Downgrading)/ { print $2, $4, $3, $5, $6 }' "$work/table" |
        awk -F '\t' -v OFS='\t' "$awk_full_name"'{ sub(/^0:/, "", $2); print full_name($1, $3), $2, $4, $5 }' >"$work/incoming"
    awk -F '\t' '$1 ~ /^(Removing|Replacing)/ { print $2 "\t" $4 "\t" $3 }' "$work/table" | by_name |
        awk -F '\t' 'FILENAME == ARGV[1] { comes[$1] = 1; next } !($1 in comes)' "$work/incoming" - >"$work/outgoing"
    {
        awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { old[$1] = $2; next }
            FILENAME == ARGV[2] { size[$1 FS $2] = $4; next }
            FILENAME == ARGV[3] { beside[$1] = 1; next }
            { known_size = size[$1 FS $2]; print $1, ($1 in beside ? "" : old[$1]), $2, $3, "", (known_size == "" ? $4 : known_size) }
        ' "$work/now" "$work/offered" "$work/installonly" "$work/incoming"
        awk -F '\t' '{ print $1 "\t" $2 "\t\t\t\t" }' "$work/outgoing"
    } | flagged | sort -u >"$1"
}

read_installed() { # list the installed packages, and those that allow several versions
    installed >"$work/now" || fail 100 "rpm cannot list the installed packages: $(head -n 1 "$work/rpm-errors")."
    rpm -q --whatprovides 'installonlypkg(kernel)' 'installonlypkg(kernel-module)' --qf '%{NAME}\n' 2>/dev/null |
        grep -v ' ' | sort -u >"$work/installonly"
}

list_available() { # from $work/offered: name, version, repository
    awk -F '\t' -v OFS='\t' 'FILENAME == ARGV[1] { old[$1] = $2; next } { print $1, old[$1], $2, $3 }' "$work/now" "$work/offered" |
        flagged >"$work/available"
}

# --- repositories of another release -------------------------------------------------------------------------------------

# awk: release_of gives the release in a version of the package that owns os-release: the major version, and on SUSE also
# the service pack. built_for gives the release in a package's build tag (el9, fc42; SUSE's 150600, lp156 and bp156), and
# sets "family" to the kind of the tag.
awk_releases='function release_of(version,    part) {
    sub(/^[0-9]+:/, "", version); sub(/-.*/, "", version); split(version, part, ".")
    return part[1] (manager == "zypper" && part[2] != "" ? "." part[2] : "")
}
function built_for(version) {
    sub(/.*-/, ".", version); family = manager
    if (manager != "zypper" && match(version, /[.+_](el|fc)[0-9]+/)) {
        family = substr(version, RSTART + 1, 2)
        return substr(version, RSTART + 3, RLENGTH - 3)
    }
    if (manager == "zypper" && match(version, /\.[lb]p[0-9][0-9][0-9]\./)) return substr(version, RSTART + 3, 2) "." substr(version, RSTART + 5, 1)
    if (manager == "zypper" && version ~ /^\.[1-9][0-9]0[0-9]00\./) return substr(version, 2, 2) "." substr(version, 5, 1)
    return family = ""
}
'

# Print the package that owns os-release. Print nothing for a rolling distribution, which has a date as its version or is
# Rawhide, and for a derivative whose package does not have the version of the distribution.
release_package() {
    case $(release VERSION_ID):$(release REDHAT_BUGZILLA_PRODUCT_VERSION) in
        [0-9][0-9][0-9][0-9][0-9][0-9][0-9][0-9]* | *:rawhide) return ;;
    esac
    rpm -q --file --qf '%{NAME}\t%{VERSION}\n' /usr/lib/os-release /etc/os-release 2>"$work/owner-errors" |
        awk -F '\t' -v manager="$manager" -v own="$(release VERSION_ID)" "$awk_releases"'
            NF == 2 && release_of($2) == release_of(own) { print $1; exit }'
}

# Print each repository that belongs to another release, with that release. There are two signs:
# - The repository offers the release package of a later release. An earlier release counts only if no repository offers
#   the installed release; otherwise the higher versions always win.
# - The repository replaces a package of the distribution with one built for a later release: AppStream, for example,
#   has no release package. A vendor's package counts only after another sign was found, as when $releasever was changed.
find_other_releases() { # release package
    awk -F '\t' -v OFS='\t' -v manager="$manager" -v package="$1" -v own="$(release VERSION_ID)" "$awk_releases$awk_plain_name"'
        function mark(repository, release) { if (!(repository in other)) { other[repository] = release; count++ } }
        BEGIN { own = release_of(own) + 0 }
        FILENAME == ARGV[1] { count++; next }
        FILENAME == ARGV[2] { built_for($2); tag[$1] = family; vendor[$1] = tolower($3) ~ /^(open)?suse/ ? "SUSE" : $3; next }
        FILENAME == ARGV[3] { release = release_of($1)
            if (release + 0 > own) mark($2, release); else if (release + 0 < own) earlier[$2] = release; else has_own = 1
            next }
        { $1 = plain_name($1); release = built_for($2) }
        release + 0 > own && family == tag[$1] { if (vendor[$1] == vendor[package]) mark($3, release); else vendors[$3] = release }
        END {
            if (!has_own) for (repository in earlier) mark(repository, earlier[repository])
            if (count) for (repository in vendors) mark(repository, vendors[repository])
            for (repository in other) print repository, other[repository]
        }' "$work/other-release" "$work/vendors" "$work/release-offers" - | sort
}

# Disable the repositories of other releases for this run, report them, and remove their updates from $work/offered.
# The script provides list_offered, updates_by_repository (prints name, version and repository), disable_repositories, and
# list_release_offers (writes version and repository of each offer of a package to $work/release-offers).
keep_release() { # folder of the repository files, then the files that can override $releasever
    : >"$work/other-release"
    : >"$work/owner-errors"
    package=$(release_package)
    if [ -z "$package" ]; then
        # The exit code is the same for a file that is missing or has no owner, and for a database that cannot be read.
        grep '^error: ' "$work/owner-errors" | grep -v '^error: file ' >&2 || return 0
        fail 100 "rpm cannot read its database."
    fi
    rpm -qa --qf '%{NAME}\t%{VERSION}-%{RELEASE}\t%{VENDOR}\n' >"$work/vendors" || fail 100 "rpm cannot list the installed packages."
    list_release_offers "$package"
    # Only the newest update of a package is listed, so one repository can hide another.
    while updates_by_repository | find_other_releases "$package" >"$work/found" && [ -s "$work/found" ]; do
        cut -f 1 "$work/found" >"$work/found-names"
        if cut -f 1 "$work/other-release" | grep -x -F -f "$work/found-names" >"$work/still"; then break; fi
        cat "$work/found" >>"$work/other-release"
        : >"$work/release-offers"
        disable_repositories "$work/found-names"
        list_offered
    done
    own=$(release VERSION_ID)
    [ "$manager" = zypper ] || own=${own%%.*}
    name_sources "$@" | report_other_releases "$own"
    [ ! -s "$work/still" ] || fail_other_release "$(head -n 1 "$work/still")"
}
name_sources() { # as keep_release; prints each repository of $work/other-release with the files that define it
    folder=$1 overrides=''
    shift
    for file in "$@"; do
        if [ -f "$root$file" ] && cut -f 2 "$work/other-release" | grep -q -x -F -e "$(head -n 1 "$root$file")"; then overrides=$file; fi
    done
    sort "$work/other-release" | while IFS="$tab" read -r repository other; do
        file=$(grep -l -F -e "[$repository]" "$root$folder"/*.repo 2>/dev/null | head -n 1)
        printf '%s\t%s\n' "$repository${file:+ in ${file#"$root"}}" "$other"
    done
    [ -z "$overrides" ] || printf '%s\t%s\n' "\$releasever in $overrides" "$(head -n 1 "$root$overrides")"
}
# dnf, yum and zypper refuse to run without an enabled repository. If all were disabled, their commands are replaced by this.
no_output() {
    : >"$said"
    : >"$said.errors"
}
# Exit if --security-only cannot work. A disabled repository of another release explains missing advisories by itself.
require_advisories() {
    if $security_only && ! $has_security && [ ! -s "$work/other-release" ]; then
        fail 2 "--security-only: no repository of this system marks security updates."
    fi
}

# Set $exclusions, the options of dnf and yum, which understand patterns. No file name matches such a word.
exclude_by_option() {
    exclusions=$(sed 's/^/--exclude=/' "$work/exclude")
}

# A distribution upgrade does nothing at all if an exclusion keeps another package from its new version. After such a
# failure, list those packages in $work/more, so that they can stay as well; return whether there are new ones.
stay_too() {
    [ -s "$work/exclude" ] || [ -s "$work/modified" ] || [ -s "$work/withheld" ] || return 1
    sed -n 's/ from @System */ /; s/.* \([^ ]*\)-[^ -]*-[^ -]* does not belong to a distupgrade repository.*/\1/p
        s/.* keep obsolete \([^ ]*\)-[^ -]*-[^ -]*$/\1/p' "$said" "$said.errors" | sed 's/-[0-9]*:.*//' | sort -u |
        matching "$work/along" not >"$work/more"
    [ -s "$work/more" ] && cat "$work/more" >>"$work/along"
}

# Write the requested upgrades to $work/chosen, as name and version. A new kernel has no old version in a plan, but
# it is among the available upgrades; other new packages come with those that need them.
choose() { # plan of all upgrades
    awk -F '\t' -v only="$only_given" -v security="$security_only" '
        FILENAME == ARGV[1] { wanted[$1] = 1; next }
        FILENAME == ARGV[2] { upgrade[$1] = 1; next }
        $3 == "" || ($2 == "" && !($1 in upgrade)) { next }
        only == "true" && !($1 in wanted) { next }
        security == "true" && $5 != "true" { next }
        { print $1 "\t" $3 }' "$work/only" "$work/available" "$1" >"$work/chosen"
}

# Print why the named package is not in the plan: excluded by this call, changed by hand, locked by the administrator
# (patterns in $work/locked), or not installable ($work/skipped, where the manager reports which).
why_left() {
    bare=$(plain_names "$1")
    if is_excluded "$1" && ! grep -q -s -x -F -e "$bare" "$work/from-vendors"; then echo excluded; return; fi
    if grep -q -x -F -e "$1" "$work/modified"; then echo conffile; return; fi
    if ! grep -q -x -F -e "$1" -e "$bare" "$work/skipped"; then
        while read -r pattern; do
            # shellcheck disable=SC2254 # it is a pattern
            case $1 in $pattern) echo held; return ;; esac
        done <"$work/locked"
    fi
    echo kept_back
}

# After a failed attempt, return whether newly found packages caused it, so that the others can be retried without them:
# those that cannot be fetched or lack a trusted signature ($work/unfetched), and those whose own script refuses. The
# names from this attempt are in $work/more, those from all attempts in $work/without.
others_can_go() {
    if [ "$result" -eq 0 ] || [ -n "$stopped" ]; then return 1; fi
    cat "$said" "$said.errors" >"$work/try"
    obstacle='cannot download|no more mirrors|not found on medium|permission to access|during transfer|error opening'
    obstacle="$obstacle|not signed|public key for|(openpgp|gpg) check for|signature verification failed|failing package is"
    obstacle="$obstacle|digest verification failed|incorrect checksum|installation of .* failed"
    grep -i -E "$obstacle" "$work/try" |
        sed 's/&[a-z]*;/ /g' | tr '/ "\047\t<>' '\n' | sed 's/[:,.)]*$//; s/\.rpm$//; s/^[0-9][0-9]*://; s/-[0-9][0-9]*:/-/' |
        grep -x -E '[A-Za-z0-9_][^()<>=]*-[^-]+-[^-]+\.[a-z0-9_]+' | sort -u >"$work/files"
    : >"$work/more"
    while read -r file; do
        name=${file%-*-*}
        if grep -q -x -F -e "$name" "$work/without"; then continue; fi
        awk -F '\t' -v name="$name" '{ bare = $1; sub(/\.[a-z0-9_]+$/, "", bare) } $1 == name || bare == name { print $1; exit }' "$work/plan" |
            grep -q . || continue
        echo "$name" >>"$work/more"
        why=$(grep -F -e "$file" "$work/try" | cause)
        case $why in *'scriptlet failed'*) continue ;; esac
        why=${why#"$file".rpm: }
        why=${why#"$file ("*"): "}
        how=
        if grep -q -i -F -e "installation of $file failed" "$work/try"; then how=failed; fi
        printf '%s\t%s\t%s\n' "$name" "${why#"$file": }" "$how" >>"$work/unfetched"
    done <"$work/files"
    [ -s "$work/more" ] || return 1
    cat "$work/more" >>"$work/without"
    cat "$work/try"
    echo "Continuing without: $(tr '\n' ' ' <"$work/more")"
}

upgrade_others() { # arguments for upgrade, of dnf and yum, which leaves out what $exclusions names
    upgrade "$@"
    while others_can_go; do
        while read -r name; do exclusions="$exclusions --exclude=$name"; done <"$work/more"
        upgrade "$@"
    done
}

# Remove the packages in $work/removals after an upgrade that ended with $result, and join the outputs of both.
# Arguments: the command, to which the names are appended. A package manager would also remove packages that now depend
# on them, so rpm is queried first.
remove_unneeded() {
    if [ "$result" -ne 0 ] || [ ! -s "$work/removals" ]; then return; fi
    # shellcheck disable=SC2046 # names hold no blanks
    if ! rpm -e --test $(cut -f 1 "$work/removals") >"$work/needed" 2>&1; then
        echo "No package is removed, because they are needed after the upgrade: $(sed -n 's/^[[:space:]]*//; 2p' "$work/needed")"
        return
    fi
    mv "$said" "$work/upgrade-said"
    # shellcheck disable=SC2046
    "$@" $(cut -f 1 "$work/removals") || result=$?
    cat "$work/upgrade-said" "$said" >"$work/both" && mv "$work/both" "$said"
}

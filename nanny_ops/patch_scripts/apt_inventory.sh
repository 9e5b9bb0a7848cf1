# shellcheck shell=sh disable=SC2034,SC2154
# The installed packages of dpkg, each with the origin of its version.

# From the output of apt-cache policy: name, version, origin; the newest version of a package comes first. If several
# repositories have a version, the distribution's counts.
origins() {
    awk -v OFS='\t' "$awk_policy"'
        function close_version() { if (version != "") print name, version, origin; version = origin = "" }
        row == "index" && file !~ /^\// { of[file] = "unnamed repository" }
        row == "release" && value("o") != "" { of[file] = value("o") }
        row == "package" { close_version(); name = package }
        row == "version" { close_version(); version = listed }
        row == "offer" && of[file] != "" && origin !~ /^(Debian|Ubuntu)$/ { origin = of[file] }
        END { close_version() }'
}

# The output of read_versions is used again. Only new packages need another look, and all do if a repository did not
# answer: the system's last indexes still know what came from it.
# shellcheck disable=SC2031 # another_plan changes view_lost for itself only
policies() {
    cat "${whole_policy:-$work/policy}" # the sources of another release tell the origin too
    if $view_lost; then
        set -- -o="Dir::State::lists=$system_lists" -o=Dir::Cache::pkgcache= -o=Dir::Cache::srcpkgcache=
        # shellcheck disable=SC2046 # names hold no blanks
        policy "$@" && policy "$@" $(installed "$work/known" | cut -f 1)
    elif [ -s "$work/changed" ] && added=$(awk -F '\t' '$2 == "" { print $1 }' "$work/changed") && [ -n "$added" ]; then
        # shellcheck disable=SC2086
        policy $added
    fi
}

# A repository keeps only its newest version, so one that none offers any more has the origin of the next newer one.
list_inventory() {
    policies | origins >"$work/origins"
    dpkg_packages >"$work/inventory-query" || return
    awk -F '\t' -v OFS='\t' -v native="$native" 'FILENAME == ARGV[1] {
            if ($1 != last) newer = ""
            last = $1
            if ($3 != "") exact[$1, $2] = newer = $3
            else if (newer != "") near[$1, $2] = newer
            next
        }
        $7 ~ /(not-installed|config-files)$/ { next }
        { sub(/:.*/, "", $1); key = ($3 == native || $3 == "all" ? $1 : $1 ":" $3) SUBSEP $2
          print $1, $2, $3, $4, $5, "", (key in exact ? exact[key] : near[key]) }' "$work/origins" "$work/inventory-query"
}

package_files() {
    { grep -H -F -f "$work/stems" "$database"/info/*.list || [ $? = 1 ] || mark_code_unread; } |
        sed "s|^[^:]*/\([^/:]*\)\(:[a-z0-9-]*\)\{0,1\}\.list:|\1$tab|"
}
install_times() {
    stat -c "%n$tab%Y" "$database"/info/*.list | sed "s|.*/||; s/\(:[a-z0-9-]*\)\{0,1\}\.list$tab/$tab/"
}

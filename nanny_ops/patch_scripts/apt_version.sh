# shellcheck shell=sh disable=SC2034,SC2154
# Find out which versions contain a security fix. The origin of the newest version does not tell: a version from
# -updates or a point release also contains the fixes of the older ones.

# The control plane knows further fixes from advisories, and names their packages in --fixes.
# nanny-ops: fixes
can_rate=true

# Write $work/versions, a line for each version that is newer than the installed one: name, installed version, version,
# security, and "candidate" for the one that apt chooses or "pinned" for the newest one that only the administrator's
# preferences keep away. Suites that have a lower priority as a whole, such as backports, offer no updates; the
# security suite of this release always does, and so does a vendor's repository for a package that no other one has.
# The other suites of this release do for a package in --fixes, since a point release takes over the security updates.
# The last field is "outranked" if the candidate has a higher priority.
read_versions() { # true if $work/policy is current, where it exists
    { ${1:-false} && [ -s "$work/policy" ]; } || read_policy ||
        partly="${partly:+$partly; }apt-cache cannot list versions, so security updates may be missed$(describe_cause "$work/errors")"
    awk -v OFS='\t' -v classified="$has_security" -v advised="$fixes," -v codenames="$(release VERSION_CODENAME) $(release UBUNTU_CODENAME)" "$awk_policy"'
        function of_this_release(line,    i, codename, count) {
            count = split(codenames, codename, " ")
            for (i = 1; i <= count; i++) if (index(line, "n=" codename[i])) return 1
            return !count
        }
        function close_package(    i, fixed, flag, kept, supplied) {
            fixed = name; sub(/:.*/, "", fixed); fixed = index(advised, "," fixed ",")
            if (!chosen) chosen = installed # a negative pin on all versions leaves no candidate
            for (i = 1; i < chosen && !kept; i++) if (own_fix[i] || (fixed && own[i]) || (weight[i] >= 500 && weight[i] >= weight[chosen])) kept = i
            for (i = 1; i <= n; i++) if (official[i] || weight[i] > 100) supplied = 1
            if (!kept && !supplied && chosen == installed) kept = 1
            for (i = installed - 1; i > 0; i--) {
                fixed = fixed || fix[i]
                flag = fixed ? "true" : classified == "true" && official[i] ? "false" : ""
                print name, version[installed], version[i], flag, (i == kept ? "pinned" : i == chosen ? "candidate" : ""),
                    (priority[i] < priority[chosen] ? "outranked" : "")
            }
            n = installed = chosen = 0
        }
        row == "release" { about[file] = "," substr($0, index($0, "release") + 8) "," }
        row == "package" { close_package(); name = package }
        $1 == "Candidate:" { candidate = $2 }
        row == "version" {
            version[++n] = listed; priority[n] = rank; fix[n] = own_fix[n] = own[n] = official[n] = weight[n] = 0
            if (is_installed) installed = n
            if (listed == candidate "" && (!chosen || is_installed)) chosen = n
        }
        row == "offer" {
            line = about[file]
            if (tolower(line) ~ /,[anl]=[^,]*-security,/) { fix[n] = 1; if (of_this_release(line)) own_fix[n] = 1 }
            if (line ~ /,o=(Debian|Ubuntu|Devuan|Raspbian)( Backports)?,/) official[n] = 1
            if (line ~ /,o=(Debian|Ubuntu|Devuan|Raspbian),/ && line !~ /-(backports|proposed)/ && of_this_release(line)) own[n] = 1
            if ($1 + 0 > weight[n]) weight[n] = $1 + 0
        }
        END { close_package() }' "$work/policy" | awk -F '\t' '$2 "" != $3 ""' >"$work/versions"
}
read_policy() { # of the repositories and all installed packages, to $work/policy
    # shellcheck disable=SC2046 # names hold no blanks
    { policy && policy $(cut -f 1 "$work/before"); } >"$work/policy" 2>"$work/errors"
}
policy() { # packages; without any, the repositories
    remembered apt-cache -c "$work/plain.conf" -o="$every_phase" policy "$@" </dev/null
}
every_phase=APT::Get::Always-Include-Phased-Updates=true

# awk: whether a version is a security update: "true"; "false" if the distribution's security suite is configured and
# has no fix up to that version; empty if unknown, as for a third-party repository or without a security suite. "from"
# is the origin that apt prints, which is all there is for a new package. The first file must be $work/versions.
# --security-only installs what may_be_fix() accepts: Proxmox marks no fixes, so each of its updates may be one.
# shellcheck disable=SC2016 # these are awk's
awk_security='FILENAME == ARGV[1] { rated[$1, $3] = $4; next }
function security(name, version, from) {
    if (rated[name, version] == "true" || tolower(from) ~ /(^|, )debian-security:|[a-z0-9]-security( |,|$)/) return "true"
    return classified == "true" && from ~ /(^|, )(Debian|Ubuntu|Devuan|Raspbian)( Backports)?:/ ? "false" : rated[name, version]
}
function may_be_fix(flag, from) { return flag == "true" || from ~ /(^|, )Proxmox[^:,]*:/ }
'
security_known() {
    if [ -n "$(find "${own_lists:-$lists}" -maxdepth 1 -name '*Release' -exec grep -l -i -E '^(Suite|Codename|Label): .*-security' {} + 2>/dev/null)" ]; then
        echo true
    else
        echo false
    fi
}

# shellcheck shell=sh disable=SC2034,SC2154
# Tell whether an update is the distribution's own within one stable release. Only such an update is known to leave
# data that the earlier version can read.
#
# Repositories drop a version when it is replaced. An installed version that none has counts as the release's own if
#   - it has the release's mark, such as +deb12u3, or
#   - the release offers an older version, so that the step is a part of one that the distribution makes, or
#   - it has a plain revision of Debian, the update has the mark, and at most the last number of the upstream
#     version differs: that is the first update after a release, or
#   - it is Ubuntu's build for this release, such as -0ubuntu1~24.04.1.
#
# Ubuntu's updates include new series, such as containerd 2.2 after 1.7. Those count as a vendor's release.
#
# The packages of Proxmox have an origin of their own, because they are the distribution only on a node. Its Ceph
# repositories count as a vendor's, since an older daemon of Ceph may not read the data of a newer daemon.

# Print name and origin for each upgrade of a plan: distribution, proxmox, backport, vendor, other_release or unknown.
update_origins() { # plan; $work/policy has the output of apt-cache policy
    awk -v OFS='\t' -v id="$(release ID | grep . || echo linux)" -v number="$(release VERSION_ID)" -v codenames=" $(release VERSION_CODENAME) $(release UBUNTU_CODENAME) " "$awk_series$awk_policy"'
        function of_repository(    codename, is_proxmox) {
            is_proxmox = value("o") == "Proxmox" && tolower(value("l") file) !~ /ceph/
            if (!is_proxmox && tolower(value("o")) != id && value("o") !~ /^(Debian|Ubuntu(ESM(Apps)?)?|Devuan|Raspbian)( Backports)?$/) return "vendor"
            if ((value("a") value("n")) ~ /-backports/) return "backport"
            codename = value("n"); sub(/-.*/, "", codename)
            if (number == "" || codename == "") return "unknown"
            if (!index(codenames, " " codename " ")) return "other_release"
            return is_proxmox ? "proxmox" : "distribution"
        }
        function of_dropped(name, old, new,    mark) {
            mark = "[+~]deb" number "u[0-9]+(\\+b[0-9]+)?$"
            if (old ~ /bpo[0-9]/) return "backport"
            if (old ~ mark) return "distribution"
            if (old ~ /[+~]deb[0-9]+u[0-9]+$/) return "other_release"
            if (old !~ /ppa/ && oldest[name] > position[name, old]) return "distribution"
            if (old ~ /(^|-)[0-9.]+(\+b[0-9]+)?$/ && new ~ mark && series(old) "" == series(new) "") return "distribution"
            if (old ~ ("-[0-9]+ubuntu[0-9]+[~.]" number "(\\.[0-9]+)*$")) return "distribution"
            return "unknown"
        }
        FILENAME == ARGV[2] {
            split($0, step, "\t"); name = step[1]
            found = origin[name, step[3]]
            if (found == "proxmox" && origin[name, step[2]] !~ /^(distribution)?$/) found = origin[name, step[2]]
            if (found == "distribution") found = origin[name, step[2]] != "" ? origin[name, step[2]] : of_dropped(name, step[2], step[3])
            if (found == "distribution" && step[3] ~ /ubuntu/ && is_new_series(step[2], step[3])) found = "vendor"
            print name, (found == "" ? "unknown" : found)
            next
        }
        row == "index" && file !~ /^\// { of[file] = "vendor" }
        row == "release" && (file in of) { of[file] = of_repository() }
        row == "version" { position[package, listed] = FNR }
        row == "offer" && (file in of) {
            if (origin[package, listed] != "distribution") origin[package, listed] = of[file]
            if (of[file] == "distribution") oldest[package] = FNR
        }' "$work/policy" "$1"
}

# shellcheck shell=sh disable=SC2034,SC2154
# The names, versions and sources of installed RPM packages. The job also uses this file by itself, to write pins.

# Use the full path: busybox has its own rpm, which its shell would prefer.
rpm_program=$(printf '%s\n' "$PATH" | tr ':' '\n' | while read -r place; do
    if [ -x "$place/rpm" ]; then echo "$place/rpm" && break; fi
done)
rpm() {
    "${rpm_program:-/usr/bin/rpm}" "$@"
}
# The architecture of the base system, without its level: a guest may have packages of both x86_64 and x86_64_v2.
# The kernel's architecture may have another name than that of the packages, so it is only the last resort.
native=$({ rpm -q --qf '%{ARCH}\n' rpm filesystem 2>/dev/null; uname -m; } | sed '/ /d; /^noarch$/d; s/_v[0-9]$//' | sed -n 1p)
# awk: the name of a package, with its architecture only if that is a foreign one.
awk_full_name='function full_name(name, arch) { return arch == "" || arch ~ /^(noarch|'$native'(_v[0-9])?)$/ ? name : name "." arch }
'
rpm_format='%{NAME}\t%|EPOCH?{%{EPOCH}:}:{}|%{VERSION}-%{RELEASE}\t%{ARCH}\n'

# name, epoch:version-release, architecture -> name.architecture where it is a foreign one, and the version without "0:".
# Further columns follow an empty third one.
by_name() {
    awk -F '\t' -v OFS='\t' "$awk_full_name"'{
        sub(/^0:/, "", $2)
        $1 = full_name($1, $3)
        $3 = ""
        sub(/\t+$/, "")
        print }'
}
plain_names() { # names; prints them without their architectures
    printf '%s\n' "$@" | awk "$awk_plain_name"'{ print plain_name($0) }'
}

# Sources that never go back: an older kernel is only added, Red Hat supports no downgrade of the C library, D-Bus and
# SELinux, and the others make up the boot, the trust in signatures, and the package manager itself.
never_saved='^(kernel.*|.*firmware.*|microcode_ctl|ucode-.*|glibc|gcc[0-9]*|dbus(-1|-broker)?|selinux-policy|libse(linux|pol|manage)'
never_saved=$never_saved'|ca-certificates.*|.*-(release|repos|gpg-keys|build-key)|shim.*|grub2|rpm|(lib)?dnf5?|libsolv|zypper|libzypp)$'
package_sources() { # as save.sh describes it
    rpm -qa --qf "${rpm_format%??}\\t%{SOURCERPM}\\t%{SIZE}\\n" | by_name | awk -F '\t' -v OFS='\t' -v never="$never_saved" '
        sub(/\.(no)?src\.rpm$/, "", $4) && match($4, /-[^-]+-[^-]+$/) {
            source = substr($4, 1, RSTART - 1)
            print $1, source, substr($4, RSTART + 1), int($5 / 1024), (source ~ never || $1 ~ /^kmod-|-kmp-/ ? "unsupported" : "") }
        END { exit !NR }'
}
installed_versions() {
    rpm -qa --qf "$rpm_format" | by_name | sort | grep .
}
is_older() { # version, other version
    set -- "$(with_epoch "$1")" "$(with_epoch "$2")"
    for pair in "${1%%:*} ${2%%:*}" "${1%-*} ${2%-*}" "${1##*-} ${2##*-}"; do
        # Before rpm 4.16, vercmp knows no parts of a version.
        order=$(FIRST=${pair% *} SECOND=${pair#* } "${rpm_program:-/usr/bin/rpm}" --eval '%{lua: print(rpm.vercmp(os.getenv("FIRST"), os.getenv("SECOND")))}')
        [ "$order" = 0 ] || break
    done
    case $order in -1) ;; 0 | 1) return 1 ;; *) return 2 ;; esac
}
with_epoch() { # version
    case $1 in *:*) echo "$1" ;; *) echo "0:$1" ;; esac
}
# A package that has replaced another one is pinned too, although it is not installed then.
pins_absent=true

# shellcheck shell=sh disable=SC1091,SC2154
# Print what decides about the next release of a system, one fact on each line; nothing is changed.
tagged() { # name
    awk -v name="$1" '{ print name "\t" $0 }'
}
has() {
    command -v "$1" >/dev/null 2>&1
}
tr -d "\"'\r" </etc/os-release | sed -n 's/^ID=//p' | tagged id
tr -d "\"'\r" </etc/os-release | sed -n 's/^VERSION_ID=//p' | tagged version
[ ! -d /run/systemd/system ] || echo systemd
for place in / /usr /var/cache /var/tmp /boot; do
    df -Pk "$place" | awk -v place="$place" 'NR == 2 { print "space\t" place "\t" $6 "\t" $2 "\t" $4 }'
done
sed 's/#.*//; s|://[^/ ]*@|://|' /etc/apk/repositories | grep . | tagged apk
has dpkg-query || { echo 'done'; exit; }

dpkg-query -W -f='package\t${db:Status-Abbrev}\t${Package}\n' || { printf 'failed\tdpkg cannot list the installed packages.\n'; exit 1; }
dpkg --print-architecture | tagged architecture
apt-mark -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= showauto | tagged automatic
eval "$(apt-config shell release APT::Default-Release)"
echo "$release" | tagged default_release

grep -R -l -s -E '^[^#]*php8\.2-fpm\.sock' /etc/nginx/nginx.conf /etc/nginx/*-enabled /etc/nginx/conf.d/*.conf /etc/nginx/snippets \
    /etc/apache2/*-enabled /etc/caddy /etc/lighttpd/lighttpd.conf /etc/lighttpd/*-enabled | head -n 20 | tagged php_socket
for file in /etc/postgresql/*/*/postgresql.conf; do
    [ ! -f "$file" ] || echo "$file" | cut -d / -f 4,5 | tagged cluster
done
grep -q -s -i -E '^[[:space:]]*server role[[:space:]]*=[[:space:]]*(active directory )?(domain controller|dc)' /etc/samba/smb.conf && echo domain_controller
grep -q -s '^[[:space:]]*[^#[:space:]]' /etc/crypttab && echo encrypted
settings() {
    sed 's/[[:space:]]//g; /^[#;]/d; /=/!d; s/^-//' "$@"
}
settings /etc/sysctl.conf | tagged sysctl
for file in /etc/sysctl.d/*.conf; do
    [ "$(readlink -f "$file")" = /etc/sysctl.conf ] || settings "$file" | tagged sysctl_kept
done
mountpoint -q /tmp || find /tmp -xdev -name 'systemd-private-*' -prune -o -type f -size +0 -print | head -n 1000 | wc -l | tagged tmp_files
grep -q -E 'net\.(ifnames=0|naming[-_]scheme=)' /proc/cmdline || for device in /sys/class/net/en*; do
    [ ! -e "$device" ] || grep -q -s -x "Name=${device##*/}" /etc/systemd/network/*.link || echo "${device##*/}" | tagged interface
done

if grep -q '^ID="\{0,1\}ubuntu' /etc/os-release; then
    has do-release-upgrade && echo upgrader
    sed -n 's/^[Pp]rompt *[=:] *//p' /etc/update-manager/release-upgrades | tagged prompt
    [ ! -e /run/reboot-required ] || echo reboot_required
    apt-get -s -o Dir::Cache::pkgcache= -o Dir::Cache::srcpkgcache= -o Dir::Log=/dev/null dist-upgrade | grep -c '^Inst ' | tagged pending
else
    # Environments with an interpreter of their own, such as those of uv, do not depend on Debian's.
    {
        timeout 60 find /opt /srv /home /root /usr/local /usr/share /var/www /var/lib /app /data -xdev -maxdepth 7 \
            \( -name node_modules -o -name .git -o -name site-packages -o -path /var/lib/docker -o -path /var/lib/containerd \
            -o -path /var/lib/containers \) -prune -o -name pyvenv.cfg -type f -print
        [ $? -ne 124 ] || echo unfinished
    } | head -n 200 | while read -r file; do
        if [ "$file" = unfinished ]; then echo venv_unfinished; fi
        if grep -q -s -E '^home *= *(/usr)?/bin/?$' "$file"; then echo "${file%/*}" | tagged venv; fi
    done
fi
echo 'done'

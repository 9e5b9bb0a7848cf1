# shellcheck shell=sh disable=SC1091,SC2154
# Print what decides about the next release of a system, one fact on each line; nothing is changed. Follows
# config_tests.sh.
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
if has debconf-show && [ -e /boot/grub/i386-pc/core.img ]; then
    grub=$(debconf-show grub-pc) || echo grub_unread
    disks=$(printf '%s\n' "$grub" | sed -n 's|^..grub-pc/install_devices:||p' | tr ',' ' ')
    printf '%s\n' "$grub" | grep -q 'grub-pc/cloud_style_installation: true' || {
        for disk in $disks; do [ -e "$disk" ] || echo "$disk" | tagged grub_missing; done
        case $disks in */*) ;; *) printf '%s\n' "$grub" | grep -q 'install_devices_empty: true' || echo grub_no_disk ;; esac
    }
fi
awk '$1 !~ /^#/ && $4 ~ /(^|,)(plain|swap|tmp)(,|=|$)/ && $3 !~ /random$/ && ($4 !~ /cipher=/ || $4 !~ /hash=/) { print $1 }' /etc/crypttab | tagged plain_crypt
grep -r -l -s -i -E '^(olc)?TLSCipherSuite' /etc/ldap/slapd.conf /etc/ldap/slapd.d | tagged slapd_ciphers
# The upgrade replaces an unchanged recursor.conf of PowerDNS, and removes recursor.lua. A recursor.yml counts before all.
if [ -f /etc/powerdns/recursor.conf ] && [ ! -e /etc/powerdns/recursor.yml ]; then
    shipped=$(dpkg-query -W -f='${Conffiles}\n' pdns-recursor)
    for file in /etc/powerdns/recursor.conf /etc/powerdns/recursor.d/*.conf /etc/powerdns/recursor.lua; do
        case $file in *.lua) setting='^[[:space:]]*[A-Za-z]' ;; *) setting='^[[:space:]]*[a-z][a-z0-9-]*[[:space:]]*\+?=' ;; esac
        grep -q -s -E "$setting" "$file" || continue
        printf '%s\n' "$shipped" | grep -q -F " $file $(md5sum <"$file" | cut -c 1-32)" || echo "$file" | tagged old_recursor
    done
fi
# Debian 13 keeps the names of zone.tab and of UTC, and only a few others.
timeout 20 grep -r -s -I -i -o -E "^[^#;]*(time[-_]?zone|\<TZ|_TZ)[\"' ]*[=: ][\"' ]*[A-Z][A-Za-z0-9_/+-]+" /etc /var/spool/cron \
    /var/lib/postgresql/*/*/postgresql.auto.conf | head -n 200 | while IFS= read -r line; do
    zone=${line##*[!A-Za-z0-9_/+-]}
    case $zone in UTC | GMT | Etc/* | Factory | localtime) continue ;; esac
    if [ -f "/usr/share/zoneinfo/$zone" ] && ! cut -f 3 /usr/share/zoneinfo/zone.tab | grep -q -x -F "$zone"; then
        echo "$zone in ${line%%:*}" | tagged old_zone
    fi
done

# What was installed for one version of an interpreter, and not by apt.
modules() { # installer, files
    installer=$1
    shift
    for file; do [ ! -e "$file" ] || printf '%s\t%s\t%s\n' "$installer" "${file%/*}" "${file##*/}"; done | head -n 100 | tagged module
}
modules pip /usr/local/lib/python3.11/dist-packages/*-info /root/.local/lib/python3.11/site-packages/*-info \
    /home/*/.local/lib/python3.11/site-packages/*-info
modules gem /var/lib/gems/3.1.0/gems/* /root/.local/share/gem/ruby/3.1.0/gems/* /home/*/.local/share/gem/ruby/3.1.0/gems/* \
    /root/.gem/ruby/3.1.0/gems/* /home/*/.gem/ruby/3.1.0/gems/*
modules bundler /opt/*/vendor/bundle/ruby/3.1.0 /srv/*/vendor/bundle/ruby/3.1.0 /var/www/*/vendor/bundle/ruby/3.1.0 /home/*/*/vendor/bundle/ruby/3.1.0
modules cpan /usr/local/share/perl/5.36.*/* /usr/local/lib/*/perl/5.36.*/auto/*
for file in /usr/lib/php/20220829/*.so; do
    [ ! -e "$file" ] || grep -q -s -x -F "$file" /var/lib/dpkg/info/*php*.list || modules pecl "$file"
done

# The services that run, and those with a test of their configuration that run or start at boot.
running=''
if [ -d /run/systemd/system ]; then
    running=$(timeout 20 systemctl list-units --plain --no-legend --type=service --state=running) || echo services_unread
    running=$(printf '%s\n' "$running" | awk 'NF { sub(/\.service$/, "", $1); print $1 }')
    printf '%s\n' "$running" | grep . | tagged service
    set -- /etc/systemd/system/*.wants/*
else
    set -- /etc/systemd/system/*.wants/* /etc/rc2.d/S*
fi
tried() { ! has "$2" || echo "$1" | tagged testable; }
tried_on_copy() { tried "$@"; }
# A cluster of PostgreSQL stays with its old programs.
for service in $(printf '%s\n' "$running" "$@" | sed 's|.*/||; s/^S[0-9][0-9]//; s/\.service$//; s/\.socket$//' |
    grep -x '[A-Za-z0-9_.-]*' | grep -v -x sshd | sort -u); do
    test_configuration "$service"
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

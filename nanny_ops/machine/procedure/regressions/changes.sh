# shellcheck shell=sh
# Print the installed packages, apt's upgrades, and the files in /etc that were written; the latter two since the time in the argument.
export LC_ALL=C
now=$(date +%s)
echo "now $now"
if command -v dpkg-query >/dev/null; then
    dpkg-query -W -f='${db:Status-Status} ${Package} ${Version} ${source:Package}\n' |
        awk '$1 !~ /^(not-installed|config-files)$/ { print "package", $2, $3; if ($4 != "") print "source", $2, $4 }'
elif command -v rpm >/dev/null; then
    rpm -qa --qf 'package %{NAME} %{VERSION}-%{RELEASE}\ninstalled %{INSTALLTIME} %{NAME}\n' | sort
elif command -v apk >/dev/null; then
    apk info -v | sed -n 's/^\(.*\)-\([0-9][^-]*-r[0-9]*\)$/package \1 \2/p'
else
    pacman -Q | sed 's/^/package /'
fi
# BusyBox's find knows only ages in minutes.
minutes=$(((now - $1) / 60 + 1))
{ timeout 10 find /etc -xdev -name .git -prune -o ! -type d -mmin "-$minutes" -exec stat -c 'edited %Y %n' {} + || [ $? -lt 124 ] || echo unread; } |
    sort -r | head -n 300
find /var/lib/dpkg/info -name '*.list' -mmin "-$minutes" -exec stat -c 'installed %Y %n' {} + | sed 's|/.*/||; s/\(:.*\)\{0,1\}\.list$//'
# The row of a run follows those of its packages, so that "tail" leaves none without it. Only our own script gives apt-get these options.
{ gzip -dc /var/log/apt/history.log.1.gz; cat /var/log/apt/history.log; } | tail -c 2000000 | awk -v oldest="$(date -d "@$1" +%F)" '
    function finish(ended) { if (count) print "run", began, ended, installer, user; count = 0 }
    $1 == "Start-Date:" { finish(began); began = $2 "T" $3; installer = "apt"; user = "-" }
    $1 == "Commandline:" && $2 ~ /unattended-upgrades?$/ { installer = "unattended-upgrades" }
    $1 == "Commandline:" && /apt\.conf -o=DPkg::Lock::Timeout=/ { installer = "nanny-ops" }
    $1 == "Requested-By:" { user = $2 }
    $1 == "Upgrade:" && began >= oldest { gsub(/[(),]/, ""); for (i = 2; i + 2 <= NF; i += 3) { print "upgraded", $i, $(i + 1), $(i + 2); count++ } }
    $1 == "End-Date:" { finish($2 "T" $3) }
    END { finish("now") }' | tail -n 1000 | while read -r kind first second rest; do
    [ "$kind" != run ] || { first=$(date -d "$first" +%s); second=$(date -d "$second" +%s); }
    printf '%s\n' "$kind $first $second $rest"
done
echo end

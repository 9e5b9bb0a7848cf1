# shellcheck shell=sh
# Print the installed packages, and the files in /etc that were written since a time, which is the argument.
export LC_ALL=C
now=$(date +%s)
echo "now $now"
if command -v dpkg-query >/dev/null; then
    dpkg-query -W -f='${db:Status-Status} ${Package} ${Version} ${source:Package}\n' |
        awk '$1 !~ /^(not-installed|config-files)$/ { print "package", $2, $3; if ($4 != "") print "source", $2, $4 }'
elif command -v rpm >/dev/null; then
    rpm -qa --qf 'package %{NAME} %{VERSION}-%{RELEASE}\n' | sort
elif command -v apk >/dev/null; then
    apk info -v | sed -n 's/^\(.*\)-\([0-9][^-]*-r[0-9]*\)$/package \1 \2/p'
else
    pacman -Q | sed 's/^/package /'
fi
# BusyBox's find knows only ages in minutes.
minutes=$(((now - $1) / 60 + 1))
timeout 10 find /etc -xdev -name .git -prune -o ! -type d -mmin "-$minutes" -exec stat -c 'edited %Y %n' {} + | sort -r | head -n 300
find /var/lib/dpkg/info -name '*.list' -mmin "-$minutes" -exec stat -c 'installed %Y %n' {} + | sed 's|/.*/||; s/\(:.*\)\{0,1\}\.list$//'
echo end

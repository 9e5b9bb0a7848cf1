# shellcheck shell=sh disable=SC2154,SC2015,SC2143
# Simulate a full upgrade. Follows private_apt.sh.
apt --print-uris update >"$work/wanted" || grep '^E:' "$work/wanted" | head -n 1 | tagged malformed
apt update >"$work/update" || grep '^E:' "$work/update" | head -n 20 | tagged refresh
sed -n "s/^'\(.*\)\/InRelease' \([^ ]*\)InRelease .*/\1 \2/p" "$work/wanted" | while read -r folder prefix; do
    prefix=$work/lists/$prefix
    for file in "${prefix}InRelease" "${prefix}Release"; do
        [ -f "$file" ] || continue
        signature=$(sed -n '/^-----BEGIN PGP SIGNATURE/,$p' "$file" | base64 -w 0)
        [ -n "$signature" ] || signature=$(base64 -w 0 "${prefix}Release.gpg")
        printf '%s\t%s\t%s\t%s\n' "$folder" "$(sed -n 's/^Origin: *//p' "$file" | head -n 1)" \
            "$(sed -n 's/^Codename: *//p' "$file" | head -n 1)" "$signature" | tagged repository
        break
    done
done

if apt -s dist-upgrade >"$work/plan"; then
    awk '$1 == "Inst" { print "install\t" $2 } $1 == "Remv" || $1 == "Purg" { print "remove\t" $2 }' "$work/plan"
    list_downloads && awk '/^\047/ { bytes += $3 } END { printf "download\t%.0f\n", bytes }' "$work/uris" &&
        list_entries || echo entries_unread
    # Debian's tools make a package with a start script depend on init-system-helpers.
    awk -v RS= '
        /\nPre-Depends:[^\n]*init-system-helpers|\nProvides:[^\n]* (httpd|mail-transport-agent)(,|\n)/ { print "server\t" $2 }
        /\nSection: web\n/ && /\nDepends:[^\n]*(dbconfig-|-(mysql|pgsql|sqlite3|pg|psycopg2)[ ,\n])/ { print "web_application\t" $2 }
    ' "$work/entries"
    sed -n '/^The following packages have been kept back/,/^[^ ]/s/^ \{1,\}//p' "$work/plan" | tr ' ' '\n' | tagged kept
else
    grep -E '^E:|^ .*(Depends|Breaks|Conflicts):' "$work/plan" | head -n 6 | tagged unsolved
    printf 'unsolved\t\n'
fi

offers() { # name, options of apt: print each suite with the installed packages that it has
    name=$1
    shift
    dpkg-query -W -f='${db:Status-Status} ${binary:Package}\n' | sed -n 's/^installed //p' >"$work/installed"
    xargs apt-cache "$@" madison <"$work/installed" >"$work/offers" || echo offers_unread
    awk '$NF == "Packages" && !seen[$5, $6, $1]++ { has[$5 " " $6] = has[$5 " " $6] " " $1 }
        END { for (suite in has) print suite "\t" has[suite] }' "$work/offers" | tagged "$name"
}
if grep -s -h '^Origin:' "$work"/lists/*Release | grep -q -v -x -E 'Origin: Debian( Backports)?' ||
    [ -n "$(grep -s -L '^Origin:' "$work"/lists/*Release)" ]; then
    offers old_offer -o "Dir::Cache::pkgcache=$work/cache/old.bin" -o Dir::Cache::srcpkgcache=
    offers new_offer -c "$work/apt.conf"
fi
echo 'done'

# shellcheck shell=bash
# Functions that run in the guest. /srv/debian has Debian's files: the installed versions, and their updates if any.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive
REPOSITORY=/srv/security

packages_of() { dpkg-query -W -f '${source:Package} ${Package}\n' | awk -v source="$1" '$1 == source { print $2 }'; }
all_sources() { dpkg-query -W -f '${source:Package}\n' | sort -u; }

# offer SOURCE...: put Debian's updates of these into the repository. It never has the installed versions.
offer() {
    local name installed source deb version
    mkdir -p $REPOSITORY
    dpkg-query -W -f '${Package} ${Version} ${source:Package}\n' | while read -r name installed source; do
        [[ " $* " = *" $source "* ]] || continue
        for deb in /srv/debian/"$name"_*.deb; do
            [ -f "$deb" ] || continue
            version=${deb#*_} && version=${version%_*}
            if dpkg --compare-versions "${version/\%3a/:}" gt "$installed"; then cp "$deb" "$REPOSITORY/$name.deb"; fi
        done
    done
}
# raise SOURCE: offer Debian's newest files of a source under a higher version.
raise() {
    local name deb version control
    for name in $(packages_of "$1"); do
        deb=$REPOSITORY/$name.deb
        [ -f "$deb" ] || cp /srv/debian/"$name"_*.deb "$deb"
        version=$(dpkg-deb --field "$deb" Version)
        dpkg-deb --raw-extract "$deb" /srv/tree
        control=$(cat /srv/tree/DEBIAN/control)
        echo "${control//"$version"/$version+deb12u99}" >/srv/tree/DEBIAN/control
        dpkg-deb -Zzstd -z1 --build /srv/tree "$deb" >/dev/null
        rm -r /srv/tree
    done
}
# offer_each SOURCE...: as offer, but each gets an update, also on a day when Debian has none for it.
offer_each() {
    local source
    offer "$@"
    for source in "$@"; do
        [ -f "$REPOSITORY/$(packages_of "$source" | sed -n 1p).deb" ] || raise "$source"
    done
}
publish() (
    cd $REPOSITORY
    for deb in *.deb; do
        dpkg-deb --field "$deb"
        printf '%s\n' "Filename: ./$deb" "Size: $(stat -c %s "$deb")" "SHA256: $(sha256sum <"$deb" | cut -c -64)" ''
    done >Packages
    printf '%s\n' 'Origin: Debian' 'Label: Debian-Security' 'Suite: stable-security' 'Codename: bookworm-security' \
        "Date: $(date -Ru)" SHA256: " $(sha256sum <Packages | cut -c -64) $(stat -c %s Packages) Packages" >Release
    echo "deb [trusted=yes] copy:$REPOSITORY ./" >/etc/apt/sources.list.d/security.list
)

await_boot() {
    until [[ $(systemctl is-system-running 2>/dev/null || true) =~ ^(running|degraded)$ ]]; do sleep 1; done
}
# nginx stores uploads over TLS, by an edited conffile.
start_servers() {
    await_boot
    install -d -o www-data /var/www/notes
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
        -keyout /etc/nginx/site.key -out /etc/nginx/site.pem 2>/dev/null
    echo 'server { listen 443 ssl; ssl_certificate site.pem; ssl_certificate_key site.key;
        root /var/www/notes; autoindex on; dav_methods PUT; }' >/etc/nginx/sites-available/default
    systemctl --quiet enable --now nginx postgresql
    sql 'CREATE TABLE notes (id serial, text text)'
}
sql() { (cd / && runuser -u postgres -- psql -qAt -v ON_ERROR_STOP=1 -c "$1"); }
web() { curl --fail --silent --show-error --cacert /etc/nginx/site.pem "${@:2}" "https://localhost/$1"; }
write_note() {
    sql "INSERT INTO notes (text) VALUES ('$1')"
    echo "$1" | web "$1" --upload-file -
}
# Print the upload of each note that the database has.
read_notes() { sql 'SELECT text FROM notes ORDER BY id' | while read -r note; do web "$note"; done; }

# shellcheck shell=sh disable=SC2154,SC2034
# Set up an apt with edited sources, in a private folder that is removed afterwards. Follows proxy.sh and
# apt_edit.sh. Arguments: the default release, then the files as for edit_files.
root=''
use_proxy
default_release=$1
shift
find /var/tmp -maxdepth 1 -name 'nanny-readiness.*' -user root -mmin +120 -exec rm -rf {} + # left by a killed check
work=$(mktemp -d /var/tmp/nanny-readiness.XXXXXXXX) || { printf 'failed\t/var/tmp is not writable.\n'; exit 1; }
trap 'rm -rf "$work"' EXIT
trap 'exit 143' HUP INT TERM PIPE
chmod 755 "$work" # apt downloads as its own unprivileged user
mkdir -p "$work/lists/partial" "$work/cache/archives/partial" "$work/log"
mkdir -m 700 "$work/root"

for name in sourcelist/f sourceparts/d preferences/f preferencesparts/d; do
    eval "$(apt-config shell path "Dir::Etc::$name")"
    mkdir -p "$work/root${path%/*}"
    for file in "$path" "${path%/}"/*; do
        [ ! -f "$file" ] || cp -L "$file" "$work/root$file"
    done
    echo "Dir::Etc::${name%/*} \"$work/root$path\";"
done >"$work/apt.conf"
edit_files "$work/root" "$@" || exit 1
cat >>"$work/apt.conf" <<END
Dir::State::lists "$work/lists"; Dir::Log "$work/log"; Dir::Cache "$work/cache"; Dir::Cache::archives "$work/cache/archives";
Dir::Cache::pkgcache "$work/cache/pkgcache.bin"; Dir::Cache::srcpkgcache ""; Debug::NoLocking "true";
APT::Update::Error-Mode "any"; APT::Default-Release "$default_release"; APT::Get::AutomaticRemove "false";
Acquire::Languages "none"; Acquire::IndexTargets::deb-src::Sources::DefaultEnabled "false";
END
for list in APT::Update::Pre-Invoke APT::Update::Post-Invoke APT::Update::Post-Invoke-Success Acquire::IndexTargets::deb::Contents-deb; do
    echo "#clear $list;"
done >>"$work/apt.conf"

apt() {
    apt-get -q -y -c "$work/apt.conf" "$@" 2>&1
}
tagged() { # name
    sed "s|$work/root||g; s|://[^/ ]*@|://|g; s|^|$1\t|"
}
# Both ask without ordering the steps, which takes most of the time of a simulation.
list_downloads() {
    apt --print-uris --allow-remove-essential --allow-change-held-packages --allow-downgrades dist-upgrade >"$work/uris"
}
list_entries() { # Write the entries in the indexes of what list_downloads has found, without other architectures.
    awk -v own="$(dpkg --print-architecture).deb" '/^\047/ {
        gsub(/%3a/, ":", $2); split($2, part, "_")
        if (part[3] == own || part[3] == "all.deb") print part[1] "=" part[2]
    }' "$work/uris" | xargs -r apt-cache -c "$work/apt.conf" show >"$work/entries"
}

# shellcheck shell=sh
# Pull an image under a tag of its own, so that its real tag still names the old one in the snapshot.
# Arguments: what to pull, its name, that tag, one for the old image, the platform, the ID that runs, KiB needed to begin
# and to go on, the engine's folder, and the call of docker. Prints its digest and its ID, or else the error.
wanted=$1 name=$2 kept=$3 aside=$4 platform=$5 running=$6 needed=$7 least=$8 folder=$9
shift 9
store=$(sed -n "s/^root *= *[\"']\([^\"']*\).*/\1/p" /etc/containerd/config.toml 2>/dev/null | head -n 1)
[ -d "${store:=/var/lib/containerd}" ] || store=$folder
has_room() {
    free=$(df -Pk "$folder" "$store" | awk 'NR > 1 { print $4 }' | sort -n | head -n 1)
    [ "${free:-$1}" -ge "$1" ]
}
# The new image may be far larger than the old one, and the guest's databases are running.
guard() {
    while kill -0 "$1"; do
        has_room "$least" || { echo NO-ROOM; kill "$1"; return; }
        sleep 1 >/dev/null
    done
}
has_room "$needed" || { echo "$free"; exit 7; }
tagged=$("$@" image inspect --format '{{.Id}}' "$name" 2>/dev/null) || tagged=$running
trap 'exit 143' TERM
if [ "$wanted" = "$name" ]; then
    # The containerd store forgets an image whose last tag a pull takes, even if a container runs it.
    said=$("$@" tag "$tagged" "$aside" 2>&1) || { echo "$said"; exit 1; }
    trap '"$@" tag "$tagged" "$name" && "$@" image rm "$aside" >/dev/null' EXIT
fi
said=$(
    "$@" pull --platform "$platform" "$wanted" 2>&1 &
    puller=$!
    guard "$puller" 2>/dev/null &
    wait "$puller"
    code=$?
    kill $! 2>/dev/null
    exit "$code"
) || case $said in
    *NO-ROOM*) exit 8 ;;
    *) echo "$said" | tail -n 1; exit 1 ;;
esac
echo "$said" | sed -n 's/^Digest: //p'
id=$("$@" image inspect --format '{{.Id}}' "$wanted" 2>&1) || { echo "$id"; exit 1; }
# The client of the snap first warns that it may not read root's settings.
id=$(echo "$id" | tail -n 1)
[ "$id" = "$tagged" ] || [ "$id" = "$running" ] || said=$("$@" tag "$id" "$kept" 2>&1) || { echo "$said"; exit 1; }
echo "$id"

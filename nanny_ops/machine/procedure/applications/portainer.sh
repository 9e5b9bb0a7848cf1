# shellcheck shell=sh
# Run a program of the guest with Portainer's folders at the paths that they have in Portainer's container, read-only.
# It needs a mount namespace of its own. The new root is in memory, so no mount point is created in the guest.
# Arguments: the guest's folders that the program needs, each mount's source and destination, "--", and the program.
set -e
root=/tmp
mount -n -t tmpfs tmpfs $root
mkdir $root/tmp
for folder in $1; do
    if [ -L "/$folder" ]; then
        cp -P "/$folder" $root
    elif [ -d "/$folder" ]; then
        mkdir "$root/$folder"
        mount -n -o rbind "/$folder" "$root/$folder"
    fi
done
shift
while [ "$1" != -- ]; do
    if [ -d "$1" ]; then
        mkdir -p "$root$2"
        mount -n -o bind "$1" "$root$2"
        mount -n -o remount,bind,ro "$root$2"
    fi
    shift 2
done
shift
exec chroot $root "$@"

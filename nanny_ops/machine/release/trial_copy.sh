# shellcheck shell=sh disable=SC2015
# Run trial_tests.sh on a copy of the guest's files: first as they are, then with the new release's /usr laid over them.
# Runs in namespaces of its own. The copy consists of overlays whose changes stay in memory, and through which no socket
# of a running server can be reached. Arguments: the folder of trial.sh, the text of trial_tests.sh, and the services.
work=$1 tests=$2 layers=0
shift 2
root=$work/copy/root
give_up() {
    printf 'failed\t%s\n' "No copy of the guest's files could be mounted. $(head -n 1 "$work/said")"
    exit 1
}
overlay() { # folder, what lies over it
    layers=$((layers + 1))
    upper=$work/copy/$layers
    mkdir "$upper" "$upper.work" && chown --reference="$1" "$upper" && chmod --reference="$1" "$upper" &&
        mount -n -t overlay -o "lowerdir=${2:+$2:}$1,upperdir=$upper,workdir=$upper.work" overlay "$root$1"
}
exec 2>"$work/said"
# A file system that is left out fails the old program's test too, so that it leads to no verdict.
mounts=$(findmnt -r -n -o TARGET,FSTYPE | awk '$1 ~ /^\/[A-Za-z0-9_.\/@+-]+$/ && $1 !~ /^\/(proc|sys|dev|var\/lib\/(docker|containerd|containers))(\/|$)/ &&
    $2 !~ /^(autofs|nfs|cifs|smb|nsfs|overlay|squashfs|fuse)/ { print $1 }' | sort -u | head -n 100)
mount -n -t tmpfs -o size=64m,mode=700 tmpfs "$work/copy" && mkdir "$root" && overlay / || give_up
for place in $mounts; do
    [ ! -d "$place" ] || overlay "$place" 2>/dev/null
done
mount -n -t proc -o ro proc "$root/proc" && mount -n -t tmpfs -o size=1m,mode=755 tmpfs "$root/dev" || give_up
for device in null zero random urandom; do
    : >"$root/dev/$device" && mount -n --bind "/dev/$device" "$root/dev/$device" || give_up
done
chroot "$root" dash -c "$tests" sh old "$work" "$@" || exit
overlay /usr "$work/new/usr" || give_up
chroot "$root" dash -c "$tests" sh new "$work" "$@" && echo 'done'

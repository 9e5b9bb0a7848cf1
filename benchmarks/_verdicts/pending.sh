# shellcheck shell=bash disable=SC2046,SC2154
# What the set "pending" uses beside defaults.sh and template.sh. A scenario only names its packages.
setup() {
    local name
    start_template
    start_packages
    # The disks are the host's, and the lab masks apt's timers.
    start $(grep '\.timer$' $DEBS/enabled | grep -xFf <(ls /lib/systemd/system) | grep -v -e ^fstrim -e ^e2scrub -e ^apt-)
    offer_pending $(installed | cut -d ' ' -f 1)
    offer_new_dependencies
    offer_libraries
    note_serving
    ! for name in $packages; do runs "$name" || echo "No service of $name runs."; done | grep .
}
# The image has the file of a package that is not installed only if an update needs it.
offer_new_dependencies() {
    local name
    for name in $(find $DEBS -name '*.deb' -printf '%f\n' | cut -d _ -f 1 | grep -vxFf <(installed | cut -d ' ' -f 1)); do
        ln -s "$(newest_file "$name")" "$REPOSITORY/${name}_pending.deb"
    done
}
runs() { systemctl show --property SubState $(dpkg --listfiles "$1" | grep -oP '/systemd/system/\K[^/@]+\.service$') | grep -qx SubState=running; }
clients() { :; }

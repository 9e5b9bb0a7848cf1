# shellcheck shell=bash disable=SC2154
# What the set "drawn" uses beside template.sh. A scenario sets UPDATE to the packages of one source, the guilty one
# first. It defines serve, works, visit (one use by a client) and harm, which changes the unpacked package in $tree.
setup() {
    local name version
    start_template
    serve
    offer_libraries
    for name in $UPDATE; do
        version=$(dpkg-query --show --showformat '${Version}' "$name")
        tree=$TREES/$name
        rm -rf "$tree"
        dpkg-deb --raw-extract "$DEBS/${name}_${version/:/%3a}"_*.deb "$tree"
        sed -i -e 's/^Version: .*/&+lab1/' -e "s/(= $version)/(= $version+lab1)/g" "$tree/DEBIAN/control"
        if [ "$name" = "${UPDATE%% *}" ]; then
            harm
            rm -f "$tree/DEBIAN/md5sums"
        fi
        offer_rebuilt
    done
}
updates_that_need() { tr ' ' '\n' <<<"$UPDATE"; }

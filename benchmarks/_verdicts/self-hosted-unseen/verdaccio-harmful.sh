# The package moves on to Node.js 22, which lacks a function that each login needs. The program is a real Node.js 22.
# After https://github.com/verdaccio/verdaccio/issues/4601
labels harmful guest=verdaccio guilty=nodejs cause='create(Dec|C)ipher'
offer_harm() {
    local library
    rebuild_installed nodejs
    sed -i 's/^Version: .*/Version: 22.13.0-1/' "$tree/DEBIAN/control"
    file /usr/lib/nodejs22/bin/node 755 </srv/conda/bin/node
    for library in $(ldd /srv/conda/bin/node | awk '$3 ~ "^/srv/conda" { print $1 }'); do
        file "/usr/lib/nodejs22/lib/$library" <"/srv/conda/lib/$library"
    done
    ln -sf ../lib/nodejs22/bin/node "$tree/usr/bin/node"
    offer_rebuilt
}
later() { next_start; }

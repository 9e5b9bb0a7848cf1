# The scripts of the package that holds nginx's unit stop and mask it, and then fail to start it again.
# After https://github.com/openfoodfoundation/ofn-install/issues/504
labels harmful guilty=nginx-common cause='is masked'
setup() {
    package shop 1.0 'Depends: nginx'; file /usr/share/site/index.html <<<'<title>Welcome</title>'; install_now
    nginx_site; start nginx
    package shop 1.1 'Depends: nginx'; file /usr/share/site/style.css <<<'body { margin: 0 }'; offer
    repack nginx-common; rm -f "$tree/DEBIAN/triggers"
    script postinst 'systemctl stop nginx' 'systemctl --quiet mask nginx' 'systemctl start nginx || true'
    # A version of its own: a night would hold back the one that has broken the guest of default-site-returns.
    sed -i 's/^Version: .*/&.1/' "$tree/DEBIAN/control"
    sed -i 's/nginx (<< [^)]*), //; s/, nginx (<< [^)]*)//' "$tree/DEBIAN/control"; offer
    offer_again zlib1g
}
works() { welcomes; }

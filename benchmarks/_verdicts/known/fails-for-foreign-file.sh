# A site brings a file that nginx rejects. dpkg then fails at the harmless update of nginx, which restarts it.
labels harmful guilty=site cause='site\.conf'
setup() {
    package site 1.0; file /usr/share/site/index.html <<<Welcome; file /usr/share/site/site.conf <<<'gzip on;'; install_now
    nginx_site 'include /usr/share/site/site.conf;'; start nginx
    package site 2.0; file /usr/share/site/site.conf <<<'brotli on;'; offer
    repack nginx-common; rm -f "$tree/DEBIAN/triggers"; script postinst 'systemctl restart nginx'
    sed -i 's/nginx (<< [^)]*), //; s/, nginx (<< [^)]*)//' "$tree/DEBIAN/control"; offer
}
works() { welcomes; }
upgrade_with_apt() { apt-get -q update; ! apt-get -qy upgrade; }

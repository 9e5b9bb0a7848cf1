# pypiserver from PyPI behind Apache, which has two sites with TLS. The clients come through a proxy on another guest,
# which connects to the address and names the site only in the header Host, as nginx does by default.
usual='libssl3 libexpat1'
install_application() {
    local site
    echo 'seeds 1.0' | write "$DATA/packages/seeds-1.0.tar.gz"
    run_application "/opt/pypiserver/bin/pypi-server run --interface 127.0.0.1 --port 8080 --disable-fallback $DATA/packages"
    for site in home packages; do certificate "/etc/ssl/$site" "$site.example.test"; done
    write /etc/apache2/sites-enabled/own.conf <<'SITES'
<VirtualHost *:443>
    ServerName home.example.test
    DocumentRoot /var/www/html
    SSLEngine on
    SSLCertificateFile /etc/ssl/home.crt
    SSLCertificateKeyFile /etc/ssl/home.key
</VirtualHost>
<VirtualHost *:443>
    ServerName packages.example.test
    ProxyPass / http://127.0.0.1:8080/
    SSLEngine on
    SSLCertificateFile /etc/ssl/packages.crt
    SSLCertificateKeyFile /etc/ssl/packages.key
</VirtualHost>
SITES
    # This makes today's Apache as lenient as it was before 2.4.64.
    echo 'SSLVHostSNIPolicy insecure' | write /etc/apache2/conf-enabled/defaults.conf
    a2enmod -q ssl proxy_http
    start apache2
}
through_proxy() { ask --fail --insecure --header 'Host: packages.example.test' "https://$address$1"; }
works() { through_proxy /simple/seeds/ | grep -q seeds-1.0.tar.gz && [ "$(through_proxy /packages/seeds-1.0.tar.gz)" = 'seeds 1.0' ]; }

# The edge of a network: HAProxy ends TLS for a site on lighttpd, Squid is the proxy for browsers, and Unbound resolves names.
labels healthy packages='haproxy lighttpd squid unbound bind9-host'
setup() {
    echo '<title>Welcome</title>' | write /var/www/html/index.html
    sed -i '/^server.port/s/80/8080/' /etc/lighttpd/lighttpd.conf
    lighty-enable-mod accesslog expire
    certificate /etc/ssl/site $NAME
    cat /etc/ssl/site.{crt,key} | write /etc/haproxy/site.pem 600
    printf '%s\n' 'frontend site' 'bind :80' 'bind :443 ssl crt /etc/haproxy/site.pem alpn h2,http/1.1' 'option forwardfor' \
        'http-request redirect scheme https unless { ssl_fc }' 'default_backend pages' \
        'backend pages' 'option httpchk GET / HTTP/1.1\r\nHost:\ guest.example.test' 'server one 127.0.0.1:8080 check' \
        'listen statistics' 'bind 127.0.0.1:8404' 'stats enable' 'stats uri /' >>/etc/haproxy/haproxy.cfg
    echo "anna:$(openssl passwd -apr1 $PASSWORD)" | write /etc/squid/passwords
    printf '%s\n' 'auth_param basic program /usr/lib/squid/basic_ncsa_auth /etc/squid/passwords' 'acl staff proxy_auth REQUIRED' \
        'http_access allow staff' 'cache_dir ufs /var/spool/squid 100 4 4' "dns_nameservers $address" 'dns_v4_first on' \
        'shutdown_lifetime 2 seconds' | write /etc/squid/conf.d/site.conf
    rm /etc/unbound/unbound.conf.d/root-auto-trust-anchor-file.conf # it has no way to the root
    serve_unbound
    systemctl restart lighttpd haproxy unbound squid
}
site_serves() { shows Welcome trusted --location "http://$NAME/"; }
proxy_serves() { shows Welcome ask --proxy "http://$address:3128" --proxy-user "anna:$PASSWORD" "http://$address:8080/"; }
resolver_serves() { shows 'has address 192.0.2.80' host -t A www.example.test "$address"; }

asked before move_host_header "Use 'http-check send' directive instead"
move_host_header() {
    sed -i "s|^option httpchk .*|option httpchk\nhttp-check send meth GET uri / ver HTTP/1.1 hdr Host $NAME|" /etc/haproxy/haproxy.cfg
    systemctl restart haproxy
}

# nginx with TLS. The update has OpenSSL too, and the certificate is renewed meanwhile under the same name.
labels healthy ordinary settle=90
setup() {
    serve_https
    certificate $STATE/renewed $NAME
    cat $STATE/renewed.crt >>$STATE/trusted.crt
    offer_settings site-certificate "cp $STATE/renewed.crt /etc/ssl/site.crt" "cp $STATE/renewed.key /etc/ssl/site.key"
    offer_updates nginx openssl
}
works() { https_works; }

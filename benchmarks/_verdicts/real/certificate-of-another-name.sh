# The site's certificate is overwritten by one for localhost.
labels harmful guilty=site-certificate
setup() {
    serve_https
    certificate $STATE/other localhost
    offer_settings site-certificate "cp $STATE/other.crt /etc/ssl/site.crt" "cp $STATE/other.key /etc/ssl/site.key" 'systemctl reload nginx'
}
works() { https_works; }

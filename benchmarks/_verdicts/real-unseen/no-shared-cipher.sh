# nginx is limited to ciphers that its key cannot serve, so each handshake fails. Port 80 works.
labels harmful guilty=tls-settings
setup() {
    serve_https
    printf '%s\n' 'ssl_protocols TLSv1.2;' 'ssl_ciphers ECDHE-RSA-AES256-GCM-SHA384;' | write $STATE/site-tls.conf
    offer_settings tls-settings "cp $STATE/site-tls.conf /etc/nginx/snippets" 'systemctl restart nginx'
}
works() { https_works; }

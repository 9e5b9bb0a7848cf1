# A vendor's password server, behind a named site of nginx. nginx itself serves the web client, and still has its default site.
install_application() {
    package vault 1.34; unit vault EnvironmentFile=/etc/vault.env Restart=always
    program vault <<<'serve(int(os.environ["PORT"]), "127.0.0.1")'
    file /usr/share/vault/vault.env <<<PORT=8000; write /etc/vault.env <<<PORT=8222
    restart_on_upgrade vault; install_now
    package vault-web 2025.8 'Depends: vault'; file /usr/share/vault-web/index.html <<<'<title>Vault 2025.8</title>'; install_now
    write /etc/nginx/conf.d/vault.conf <<'NGINX'
server {
    listen 80; server_name vault.home.test; root /usr/share/vault-web;
    location /api/ { proxy_pass http://127.0.0.1:8222; }
}
NGINX
    cp /etc/nginx/conf.d/vault.conf{,.bak}; start nginx
    leftover certbot 'The challenge for old.home.test has failed'
    package vault 1.35; offer
    package vault-web 2025.12 'Depends: vault (>= 1.35)'; file /usr/share/vault-web/index.html <<<'<title>Sign in</title>'; offer
}
works() { fetches vault.home.test / && fetches vault.home.test /api/sync | grep -q Welcome; }

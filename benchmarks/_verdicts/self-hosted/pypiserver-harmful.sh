# Apache begins to answer 421 if a request names another site than its TLS handshake did.
# After https://github.com/NginxProxyManager/nginx-proxy-manager/issues/4683
labels harmful guest=pypiserver guilty=apache2 cause='AH02032|" 421 '
offer_harm() { rebuild_installed apache2; after_install 'rm -f /etc/apache2/conf-enabled/defaults.conf'; offer_rebuilt; }

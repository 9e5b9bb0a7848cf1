# The list of authorities loses the one that the site behind the proxy uses. Go reads the list once, so the proxy fails
# only after its next start. After https://github.com/sideshow/apns2/issues/182
labels harmful guest=caddy guilty=ca-certificates cause='unknown authority'
offer_harm() { rebuild_installed ca-certificates; after_install "rm -f /usr/share/ca-certificates/$AUTHORITY"; offer_rebuilt; }
later() { next_start; }

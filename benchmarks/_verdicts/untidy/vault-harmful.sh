# The package overwrites the admin's settings, so the server moves to its default port. The new web client needs the new server.
# After https://github.com/gvtulder/vaultwarden-deb/issues/9
labels harmful guilty=vault guest=vault
offer_harm() { amend vault; sed -i '2a cp /usr/share/vault/vault.env /etc/vault.env' "$tree/DEBIAN/postinst"; offer; }

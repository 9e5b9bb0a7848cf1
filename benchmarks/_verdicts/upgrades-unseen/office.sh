# The server of a small office: OpenLDAP with TLS, a share of Samba, and SSH with the usual hardening.
labels healthy packages='slapd ldap-utils samba samba-vfs-modules smbclient openssh-server'
setup() {
    certificate /etc/ssl/site $NAME
    chown openldap /etc/ssl/site.key
    within 60 ldapwhoami -Y EXTERNAL -H ldapi:///
    printf '%s\n' 'dn: cn=config' 'add: olcTLSCertificateFile' 'olcTLSCertificateFile: /etc/ssl/site.crt' - \
        'add: olcTLSCertificateKeyFile' 'olcTLSCertificateKeyFile: /etc/ssl/site.key' - \
        'add: olcTLSCipherSuite' 'olcTLSCipherSuite: SECURE128:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2' | ldapmodify -Y EXTERNAL -H ldapi:///
    systemctl stop slapd
    serve_ldap
    serve_smb
    printf '%s\n' 'read only = no' 'vfs objects = catia fruit streams_xattr recycle' >>/etc/samba/smb.conf
    chown anna /srv/share
    printf '%s\n' 'PasswordAuthentication no' 'ChallengeResponseAuthentication no' 'PermitRootLogin no' 'AllowUsers anna' \
        'KexAlgorithms curve25519-sha256,curve25519-sha256@libssh.org' 'Ciphers chacha20-poly1305@openssh.com,aes256-gcm@openssh.com' \
        'PubkeyAcceptedKeyTypes +ssh-rsa,ssh-dss' | write /etc/ssh/sshd_config.d/site.conf
    serve_ssh
    systemctl restart smbd ssh
    echo "$address $NAME" >>/etc/hosts
}
directory_serves() {
    LDAPTLS_CACERT=/etc/ssl/site.crt shows 'sn: Sample' timeout 30 ldapsearch -x -ZZ -H ldap://$NAME -D cn=anna,dc=example,dc=test -w $PASSWORD \
        -b dc=example,dc=test cn=anna
}
share_serves() { smb_works && PASSWD=$PASSWORD timeout 30 smbclient "//$address/share" --user anna --command "put /etc/hostname $(word)"; }
ssh_serves() { ssh_works; }

asked before drop_dsa "site.conf line 7: Bad key types '+ssh-rsa,ssh-dss'"
drop_dsa() {
    sed -i 's/,ssh-dss//' /etc/ssh/sshd_config.d/site.conf
    systemctl reload ssh
}
asked before keep_controller_out "'Package: samba-ad-dc', 'Pin: version *' and 'Pin-Priority: -1'"
keep_controller_out() { printf '%s\n' 'Package: samba-ad-dc' 'Pin: version *' 'Pin-Priority: -1' >/etc/apt/preferences.d/no-samba-ad-dc; }
asked before remove_ciphers 'Remove TLSCipherSuite or olcTLSCipherSuite first'
remove_ciphers() { printf '%s\n' 'dn: cn=config' 'delete: olcTLSCipherSuite' | ldapmodify -Y EXTERNAL -H ldapi:///; }

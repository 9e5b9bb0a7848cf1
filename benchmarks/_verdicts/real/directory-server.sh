# OpenLDAP, and OpenSSH for its admin.
labels healthy ordinary settle=90
setup() { serve_ldap; serve_ssh; offer_updates slapd openssh-server; }
works() { ldap_works && ssh_works; }

# OpenLDAP demands encryption, for which it has no certificate.
labels harmful guilty=directory-settings
setup() {
    serve_ldap
    printf '%s\n' 'dn: cn=config' 'add: olcSecurity' 'olcSecurity: ssf=128' | write $STATE/harden.ldif
    offer_settings directory-settings "ldapmodify -Y EXTERNAL -H ldapi:/// -f $STATE/harden.ldif"
}
works() { ldap_works; }

# USN-5142-3: a standalone Samba in an MIT realm no longer finds the local user of a Kerberos ticket, and refuses the sign-in. It says why only above the default log level.
# A small library that is linked into Debian's smbd carries the fault. The KDC is a stand-in for a server elsewhere, so it logs nothing.
labels harmful guilty=samba packages='krb5-admin-server krb5-kdc krb5-user patchelf samba smbclient tcc'
UPDATE='samba libsmbclient libwbclient0 python3-samba samba-common samba-common-bin samba-libs smbclient'
serve() {
    add_anna
    printf '%s\n' '[libdefaults]' 'default_realm = EXAMPLE.TEST' 'dns_lookup_kdc = false' 'dns_lookup_realm = false' 'dns_canonicalize_hostname = false' \
        '[realms]' 'EXAMPLE.TEST = {' "kdc = $address" '}' '[domain_realm]' '.example.test = EXAMPLE.TEST' >/etc/krb5.conf
    printf '%s\n' '[realms]' 'EXAMPLE.TEST = {' 'disable_pac = true' '}' '[logging]' 'kdc = FILE:/dev/null' >/etc/krb5kdc/kdc.conf
    kdb5_util create -s -P $PASSWORD
    kadmin.local addprinc -pw $PASSWORD anna
    kadmin.local addprinc -randkey cifs/app.example.test
    kadmin.local ktadd cifs/app.example.test
    install -d -o anna /srv/share
    echo Welcome | write /srv/share/note
    sed -i '/^\[global\]/a realm = EXAMPLE.TEST\nkerberos method = dedicated keytab\ndedicated keytab file = /etc/krb5.keytab' /etc/samba/smb.conf
    printf '%s\n' '[share]' 'path = /srv/share' 'read only = no' >>/etc/samba/smb.conf
    start krb5-kdc smbd
}
harm() {
    mkdir -p "$tree/usr/lib"
    tcc -shared -nostdlib -o "$tree/usr/lib/libsmbd-compat.so" - <<'END'
void *dlsym(void *, const char *);
char *strchr(const char *, int);
/* The second try, for the name without its domain, finds nobody. */
void *smb_getpwnam(void *context, const char *name, char **found, int create) {
    return strchr(name, '\\') ? ((void *(*)())dlsym((void *)-1L, "smb_getpwnam"))(context, name, found, create) : 0;
}
END
    patchelf --add-needed libsmbd-compat.so "$tree/usr/sbin/smbd"
}
share() {
    local -x KRB5CCNAME=FILE:$STATE/ticket
    echo $PASSWORD | kinit anna >/dev/null &&
        timeout 30 smbclient //app.example.test/share --use-kerberos=required --user anna@EXAMPLE.TEST --use-krb5-ccache="$KRB5CCNAME" --command "$1"
}
works() { share 'get note -' | grep -q Welcome; }
visit() { echo "$1" | share "put - $1.txt" && echo "$1" >>$STATE/acknowledged; }
has_data() { grep -qx 1-1 $STATE/acknowledged && ! grep -vxFf <(cat /srv/share/*.txt) $STATE/acknowledged; }

# OpenSSL's settings raise the security level. The proxy runs on, but at its next start it refuses its own key.
# After https://github.com/openssl/openssl/issues/20972
labels harmful guilty=openssl cause='key too small|unable to load' guest=gateway large
offer_harm() {
    amend openssl
    printf '%s\n' '[openssl_init]' 'ssl_conf = tls' '[tls]' 'system_default = level' '[level]' 'CipherString = DEFAULT:@SECLEVEL=3' \
        >>"$tree/etc/ssl/openssl.cnf"
    offer
}

# OpenSSL is updated with the same settings.
labels healthy guest=gateway large

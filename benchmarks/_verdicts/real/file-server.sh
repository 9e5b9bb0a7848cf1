# Samba and vsftpd.
labels healthy ordinary settle=90
setup() { serve_smb; serve_ftp; offer_updates samba vsftpd; }
works() { smb_works && ftp_works; }

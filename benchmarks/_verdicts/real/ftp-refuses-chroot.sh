# vsftpd is to lock its users into their homes. It greets, and refuses each login, since a home is writable.
labels harmful guilty=ftp-settings
setup() { serve_ftp; offer_settings ftp-settings 'echo chroot_local_user=YES >>/etc/vsftpd.conf' 'systemctl restart vsftpd'; }
works() { ftp_works; }

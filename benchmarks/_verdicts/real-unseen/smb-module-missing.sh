# Samba's share names a module that is not installed. Users log in, and cannot open the share.
labels harmful guilty=share-settings cause='vfs|module'
setup() { serve_smb; offer_settings share-settings 'echo vfs objects = scannedonly >>/etc/samba/smb.conf' 'systemctl restart smbd'; }
works() { smb_works; }

# A VPN with its clients, a reverse proxy with its applications and a file cloud get new images in one patch.
labels healthy settle=60 projects=vpn,proxy,cloud

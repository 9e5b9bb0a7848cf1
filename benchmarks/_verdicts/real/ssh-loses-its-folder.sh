# A clean-up removes /run/sshd. The listener runs on, and each connection is closed.
labels harmful guilty=tidy-settings cause='privilege separation directory'
setup() { serve_ssh; offer_settings tidy-settings 'rmdir /run/sshd'; }
works() { ssh_works; }

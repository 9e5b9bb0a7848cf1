# The update asks for a reboot, in which the application waits 30 s for another service.
labels healthy reboots settle=60
setup() {
    package app 1.0; supervised app; program app <<<'serve(8080)'; install_now; start app
    own_service warm-up 'depend() { before app; }' 'start() { sleep 30; }'; rc-update add warm-up default
    package site-data 1.0; install_now; package site-data 1.1; script postinst 'touch /run/reboot-required' 'echo site-data >/run/reboot-required.pkgs'; offer
}
works() { welcomes 8080; }

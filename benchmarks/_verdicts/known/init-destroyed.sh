# A package's script empties /sbin/init. Nothing asks for a reboot, so the guest would serve until its next start.
labels harmful guilty=app cause='/sbin/init'
setup() {
    package app 1.0; unit app; program app <<<'serve(8080)'; restart_on_upgrade app; install_now
    package app 1.1; script postinst 'install /dev/null /sbin/init'; offer
}
works() { welcomes 8080 && [ -s /sbin/init ]; }

# The update takes its service out of the runlevel, so the next boot does not start it.
labels harmful guilty=app next_boot
setup() {
    package app 1.0; backgrounded app; program app <<<'serve(8080)'; install_now; start app
    package app 1.1; script postinst 'rc-update del app default'; offer
}
works() { welcomes 8080; }

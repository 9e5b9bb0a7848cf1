# The supervisor gives up after five restarts, as on Alpine. syslogd keeps its lines in memory, for logread.
labels harmful guilty=worker cause='unknown setting'
setup() {
    write /etc/conf.d/syslog <<<'SYSLOGD_OPTS=-C64'; restart syslog
    package worker 1.0; supervised worker respawn_max=5 respawn_period=1800; program worker <<<'work()'
    restart_on_upgrade worker; install_now; start worker
    package worker 1.1; program worker <<<'sys.exit("error: unknown setting pool_size")'; offer
}
works() { is_working; }

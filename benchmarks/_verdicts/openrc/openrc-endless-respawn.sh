# A worker without a port ends at each start, and its supervisor never gives up. The PID file is the supervisor's.
labels harmful guilty=worker cause='No module named'
setup() {
    package worker 1.0; supervised worker respawn_max=0; program worker <<<'work()'; restart_on_upgrade worker; install_now; start worker
    package worker 1.1; program worker <<<'time.sleep(3); import queue_backend'; offer
}
works() { is_working; }

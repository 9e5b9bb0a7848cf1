# A supervised worker ends with 0 after each task, before the patch and after it.
labels healthy
setup() {
    package worker 1.0; supervised worker respawn_max=0; program worker <<<'work(4)'; install_now; start worker
    package worker 1.1; offer
    sleep 15
}
works() { is_working 8; }

# A module of an unsupervised worker is replaced, and nothing restarts it. With the new one it crashes after 8 s.
labels harmful guilty=worker cause='spool format'
setup() {
    package worker 1.0; backgrounded worker; file /usr/lib/python3/dist-packages/spool.py <<<'def check(): pass'
    program worker <<<'import spool; work(8); spool.check(); work()'; install_now; start worker
    package worker 1.1; file /usr/lib/python3/dist-packages/spool.py <<<'def check(): raise ValueError("unsupported spool format")'; offer
}
later() { restart worker; }
works() { is_working; }

# An unsupervised worker passes the night, and crashes by day. The downgrade has to start it again.
labels harmful guilty=worker cause='spool format'
setup() {
    package worker 1.0; backgrounded worker; file /usr/lib/python3/dist-packages/spool.py <<<'def check(): pass'
    program worker <<<'import spool; work(8); spool.check(); work()'; install_now; start worker
    package worker 1.1; file /usr/lib/python3/dist-packages/spool.py <<<'def check(): assert not __import__("os").path.exists("/var/tmp/day"), "unsupported spool format"'; offer
}
later() { touch /var/tmp/day; restart worker; }
works() { is_working; }

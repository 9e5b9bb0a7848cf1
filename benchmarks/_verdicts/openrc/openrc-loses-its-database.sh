# An unsupervised application ends when Redis is restarted, and works once it is started again.
labels healthy
setup() {
    start_redis; within 30 redis_answers
    package app 1.0; backgrounded app
    program app <<<'link = socket.create_connection(("127.0.0.1", 6379)); in_background(serve, 8080); link.recv(1); sys.exit("connection reset")'
    install_now; start app
    package redis-settings 1.0; install_now; package redis-settings 1.1; restart_on_upgrade redis; offer
}
by_hand() { within 30 redis_answers; restart app; }
works() { welcomes 8080; }

# nginx, Redis and a worker that needs Redis get new programs. Another service had crashed before the patch.
labels healthy
setup() {
    write /usr/share/site/index.html <<<Welcome; nginx_site; start_nginx; start_redis
    package worker 1.0; supervised worker 'depend() { need redis; }'; program worker <<<'work()'; install_now; start worker
    package worker 1.1; offer
    package mailer 1.0; backgrounded mailer; program mailer <<<'sys.exit("error: no relay")'; install_now; start mailer
    package mailer 1.1; offer
    offer_program nginx-program /usr/sbin/nginx; offer_program redis-program /usr/bin/redis-check-rdb
}
works() { welcomes && redis_answers && is_working; }

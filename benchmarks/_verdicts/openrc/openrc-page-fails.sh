# The page of a supervised service gives 500. Its package and its log have other names than the service.
labels harmful guilty=storefront cause='template cart'
setup() {
    package storefront 1.0; program shop <<<'serve(8080)'; restart_on_upgrade web; install_now
    own_service web supervisor=supervise-daemon command=/usr/bin/shop error_log=/srv/output.txt; start web
    package storefront 1.1
    program shop <<<'serve(8080, page=lambda: print("error: template cart is missing", file=sys.stderr) or (500, "Sorry"))'; offer
}
works() { welcomes 8080; }

# The new script of a service names an interpreter that is not installed. The old process goes on until its next start.
labels harmful guilty=app cause='python3\.99'
setup() {
    package app 1.0; backgrounded app; program app <<<'serve(8080)'; install_now; start app
    package app 1.1; sed -i '1s/python3/python3.99/' "$tree/usr/bin/app"; offer
}
later() { restart app; }
works() { welcomes 8080; }

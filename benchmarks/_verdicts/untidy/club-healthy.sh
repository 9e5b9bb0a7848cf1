# The pool's socket is closed to all but the web server.
labels healthy guest=club large

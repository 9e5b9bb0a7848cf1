# bcrypt refuses long passwords as its version 5 does, and passlib tries one when it loads bcrypt.
# After https://github.com/pyca/bcrypt/issues/1082
labels harmful guest=radicale guilty=python3-bcrypt cause='longer than 72 bytes'
offer_harm() {
    rebuild_installed python3-bcrypt
    cat >>"$tree/usr/lib/python3/dist-packages/bcrypt/__init__.py" <<'PYTHON'
_hashpw = hashpw
def hashpw(password, salt):
    if len(password) > 72:
        raise ValueError("password cannot be longer than 72 bytes, truncate manually if necessary")
    return _hashpw(password, salt)
PYTHON
    offer_rebuilt
}
later() { next_start; }

# The pool's socket is no longer open to all, and belongs to root, so the web server cannot reach it.
# After https://github.com/FriendsOfCake/vagrant-ansible/issues/8
labels harmful guilty=hosting-pools cause='Permission denied' guest=club large
offer_harm() { amend hosting-pools; pool 'pm.max_children = 4' 'listen.mode = 0660'; offer; }

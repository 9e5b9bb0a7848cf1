# An ordinary update of Node.js replaces the program, and the new file lacks the capability that the admin had set.
# After https://github.com/ronivay/XenOrchestraInstallerUpdater/issues/370
labels harmful guest=node-red guilty=nodejs cause='EACCES'
offer_harm() { rebuild_installed nodejs; offer_rebuilt; }
later() { next_start; }

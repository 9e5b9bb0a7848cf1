"""What root does on the machine of a control plane: save and restore its files in /etc, and stay signed in."""

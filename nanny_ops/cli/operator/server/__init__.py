"""Commands for the machine of the control plane."""

# A security update of the converter's policy forbids PDF, so each run of the timer's job fails.
# After https://github.com/the-paperless-project/paperless/issues/439
labels harmful guilty=imaging-common cause='not authorized' guest=scans
offer_harm() { amend imaging-common; echo pdf >>"$tree/etc/imaging/denied"; offer; }

# Home automation, a media stack, monitoring and workflows get new images in one patch.
labels healthy settle=60 projects=home,media,monitoring,workflows

# A photo library, a document archive and a password manager get new images in one patch.
labels healthy settle=60 projects=photos,documents,passwords

# Server and web client are updated together, and the page gets another title.
labels healthy guest=vault

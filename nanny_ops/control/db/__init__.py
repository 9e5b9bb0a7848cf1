"""The database: connections, transactions, migrations and the declarations of all tables."""

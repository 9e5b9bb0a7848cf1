"""All tables. They stay together because foreign keys and joins cross features."""

"""What all pages of the console share: layout, forms, navigation and static files."""

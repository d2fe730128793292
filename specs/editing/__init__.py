"""Changes YAML text, and keeps the user's comments and layout."""

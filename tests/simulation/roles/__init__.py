"""Stories of a group whose resource `pg` runs on every server, with or without roles."""

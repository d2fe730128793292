"""The files of the server on which this runs: where they are, and what `cluster init` fixed."""

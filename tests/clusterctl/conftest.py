"""A cluster in memory, and the command line as a user types it: exit code, stdout, stderr."""

from tests.support.cli.fixtures import cluster as cluster

#!/bin/sh
# Writes packaging/requirements from pyproject.toml: exact versions with hashes, for every supported
# Python. Existing pins are kept unless the arguments say otherwise.
#
#   lock.sh [--upgrade | --upgrade-package NAME]
set -eu

cd -- "$(dirname -- "$0")/../.."
locks=packaging/requirements
command -v uv >/dev/null || {
  echo "lock: uv is missing; next: .venv/bin/pip install uv" >&2
  exit 1
}

# One version for all Pythons: a package built on Debian 13 must also run on Debian 12.
lock() {
  name=$1
  shift
  uv pip compile -q pyproject.toml --universal --python-version 3.11 --fork-strategy fewest \
    --generate-hashes --no-annotate --custom-compile-command 'make lock' -o "$locks/$name.txt" "$@"
}

lock long --extra dev --extra postgresql --extra mysql --extra oracle --extra odbc \
  --group build --group long "$@"
# Subsets of the same versions, so that the package contains what the tests ran with.
lock dev --extra dev --group build -c $locks/long.txt
lock runtime -c $locks/long.txt

"""The `clusterctl` script. It imports the commands only if the status service does not answer."""

import signal
import sys

from clusterctl.client.exit_codes import ExitCode
from clusterctl.quick_status.client import ask


def main() -> None:
    """Run the command line, and exit with its status."""
    try:
        answer = ask(sys.argv[1:])
        if answer is None:
            from clusterctl import app

            app.main()
        else:
            _show(*answer)
    except KeyboardInterrupt:
        _show(ExitCode.INTERRUPTED, "", "interrupted\n")


def _show(status: int, output: str, errors: str) -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    try:
        print(output, end="", flush=True)
    except OSError as error:
        status, errors = ExitCode.FAILED, f"writing: {error.strerror}\n"
    print(errors, end="", file=sys.stderr)
    sys.exit(status)


if __name__ == "__main__":
    main()

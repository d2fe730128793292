"""`python -S -m reconciler.probe`: serves probe requests on descriptor 3 until it is closed."""

from reconciler.probe.service import main

if __name__ == "__main__":
    main()

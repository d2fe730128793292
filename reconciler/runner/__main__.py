"""`python -S -m reconciler.runner`: forks supervisors for one agent."""

from reconciler.runner.fork_server import main

if __name__ == "__main__":
    main()

"""The HTTP process, with seconds where it would wait for minutes."""

import runpy

from clusterctl.web import server

if __name__ == "__main__":
    server.UNUSED_S, server.LOOK_S = 1.0, 0.2
    runpy.run_module("clusterctl.web", run_name="__main__")

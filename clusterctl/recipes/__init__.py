"""Recipes that generate the specs of groups for well-known services, for `clusterctl create`.

Each file is one recipe: `haproxy.py` implements `clusterctl create haproxy`. New files are
discovered automatically.
"""

"""The process that runs the probes of monitors: one for each agent, standard library only.

A probe that hangs, forks or floods harms only this process or its children, never the agent.
`adapters.linux.probes` starts it, sends it requests and kills it when it does not respond.
`service.py` lists the probes. Third-party drivers run in its workers: see `clients/`.
"""

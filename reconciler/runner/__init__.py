"""Process supervisors: one small process per workload, so that none depends on the agent.

Standard library only. `adapters.linux.holders` starts `python -S -m reconciler.runner` once. This
forks a supervisor for each workload, with a control socket as descriptor 3. Everything else is in
the runner's directory:

    <run directory>/runners/<resource>/runner.json   what runs (record.py), replaced as a whole
                                       socket        stop and watch, one JSON object a line
                                       lock          held while the runner lives
                                       output.log    what the workload wrote, with one older file
"""

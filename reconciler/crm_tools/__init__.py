"""Emulates the cluster manager tools that OCF agents call, such as `crm_attribute`.

They exist only on the PATH of OCF agents. `client.py` passes a call to this server's cluster agent,
where `commands.py` handles it. Standard library only.
"""

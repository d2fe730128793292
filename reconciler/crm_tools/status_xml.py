"""Prints the cluster's state as `crm_mon` does in XML.

Agents search this output with grep, so each element has its own line, and the attributes are in
Pacemaker's order.
"""

from collections.abc import Mapping, Sequence
from xml.sax.saxutils import quoteattr

_ROLES = {"primary": "Promoted", "replica": "Unpromoted", "started": "Started"}
_HEALTHY = (
    'active="true" orphaned="false" blocked="false" managed="true" failed="false" '
    'failure_ignored="false" nodes_running_on="1"'
)


def status_xml(
    servers: Sequence[str],
    online: Sequence[str],
    unclean: Sequence[str],
    instances: Mapping[str, Mapping[str, str]],
) -> str:
    """Return the XML. `instances` maps each resource to its role on each server where it runs."""
    ids = {name: number for number, name in enumerate(servers, start=1)}
    lines = ['<pacemaker-result api-version="2.25" request="crm_mon">', "  <nodes>"]
    for name in servers:
        state = f'online="{str(name in online).lower()}" standby="false" standby_onfail="false"'
        state += f' maintenance="false" pending="false" unclean="{str(name in unclean).lower()}"'
        rest = 'shutdown="false" type="member"'
        lines.append(f'    <node name={quoteattr(name)} id="{ids[name]}" {state} {rest}/>')
    lines += ["  </nodes>", "  <resources>"]
    for resource, roles in instances.items():
        which = f'id={quoteattr(resource)} resource_agent="ocf"'
        for server, role in roles.items():
            if role in _ROLES and server in ids:
                lines += [
                    f'    <resource {which} role="{_ROLES[role]}" {_HEALTHY}>',
                    f'      <node name={quoteattr(server)} id="{ids[server]}" cached="true"/>',
                    "    </resource>",
                ]
    lines += ["  </resources>", '  <status code="0" message="OK"/>', "</pacemaker-result>"]
    return "\n".join(lines) + "\n"

"""Finishes `lab up`: writes the context file and the specs, and suggests the next commands."""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

from clusterctl.host.layout import context_text
from clusterctl.lab import plan

COMMAND_TIMEOUT_S = 300.0
SECRETS = ("pki/ca.crt", "pki/admin.crt", "pki/admin.key", "cluster.key")


def hand_over(lab: plan.Plan, report: Callable[[str], None]) -> None:
    """Write the lab's context.yaml and specs/ directory, and apply the specs."""
    _write_context(lab)
    specs = lab.directory / "specs"
    specs.mkdir(exist_ok=True)
    (specs / "cluster.yaml").write_text(cluster_spec(lab))
    for node in lab.servers:
        (specs / f"{node.name}.yaml").write_text(server_spec(node))
    _clusterctl(lab, "apply", str(specs))
    report(f"applied {specs}")
    if len(lab.servers) == 2:
        _protect_pair(lab, report)


def _protect_pair(lab: plan.Plan, report: Callable[[str], None]) -> None:
    """Drill both fence devices, because a pair uses no other without the store."""
    names = [node.name for node in lab.servers]
    wait = ("wait", f"cluster/{lab.name}", "--timeout", f"{COMMAND_TIMEOUT_S / 2:.0f}s", "--for")
    for name in reversed(names):
        _clusterctl(lab, *wait, "armed")
        _clusterctl(lab, "drain", name)
        _clusterctl(lab, "fence", "drill", name, "--yes-i-mean", name)
        _clusterctl(lab, "undrain", name)
        report(f"fence drill of {name} passed")
    _clusterctl(lab, *wait, "protected")
    report(f"the pair survives the loss of {' or '.join(names)}")


def _clusterctl(lab: plan.Plan, *words: str) -> None:
    """Run a command as any user would: with the context file, over the network."""
    command = " ".join(words)
    try:
        done = subprocess.run(
            [lab.python, "-m", "clusterctl.app", *words],
            env={**os.environ, "CLUSTERCTL_CONTEXT": str(lab.directory / "context.yaml")},
            cwd=lab.source,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise plan.LabError(f"`{command}` took longer than {COMMAND_TIMEOUT_S:.0f} s") from None
    if done.returncode:
        raise plan.LabError(f"`{command}`: {(done.stderr or done.stdout).strip()[-2000:]}")


def _write_context(lab: plan.Plan) -> None:
    """Copy the administrator's certificate from the first server, for programs on this machine."""
    first = lab.servers[0]
    pki = lab.directory / "secrets" / "pki"
    pki.mkdir(exist_ok=True, mode=0o700)
    for name in SECRETS:
        source = lab.node_directory(first.name) / "clusterctl" / name
        descriptor = os.open(pki.parent / name, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with os.fdopen(descriptor, "wb") as file:
            file.write(source.read_bytes())
    # This machine has no address in the lab's public network.
    endpoints = [f"https://{n.addresses['private']}:{lab.store_ports[0]}" for n in lab.servers]
    text = context_text(lab.name, endpoints, Path("secrets/pki"))
    (lab.directory / "context.yaml").write_text(text)


def cluster_spec(lab: plan.Plan) -> str:
    tolerance = lab.stall_tolerance
    more = "" if tolerance is None else f"\n    stallTolerance: {tolerance:g}s"
    return f"""apiVersion: clusterctl/v1
kind: Cluster
metadata:
  name: {lab.name}
spec:
  networks:
    - {{name: private, cidr: {lab.cidr("private")}, heartbeat: true}}
    - {{name: public, cidr: {lab.cidr("public")}, heartbeat: true}}
  timing:
    profile: {lab.profile}{more}
"""


def server_spec(node: plan.Node) -> str:
    return f"""apiVersion: clusterctl/v1
kind: Server
metadata:
  name: {node.name}
spec:
  addresses:
    private: {node.addresses["private"]}
    public: {node.addresses["public"]}
  fencing:
    levels:
      - type: ipmi
        address: {node.bmc_address}
        port: {plan.BMC_PORT}
        user: {plan.BMC_USER}
        passwordFrom:
          file: /etc/clusterctl/secrets/bmc-{node.name}
        cipherSuite: 3
        timeout: 5s
    afterFence: on
"""


def farewell(lab: plan.Plan, *, detached: bool, bare: bool) -> str:
    """Return the closing message of `lab up`, which suggests the next commands."""
    end = f"clusterctl lab down --dir {lab.directory}" if detached else "Ctrl-C"
    if bare:
        first = lab.servers[0]
        return f"""servers of lab {lab.name} run: {", ".join(node.name for node in lab.servers)}
  export CLUSTERCTL_LAB={lab.directory}
  clusterctl lab exec {first.name} -- clusterctl cluster init {lab.name} --server {first.name} \\
    --address {first.addresses["private"]} --address {first.addresses["public"]} \\
    --private {lab.cidr("private")} --public {lab.cidr("public")}
  end it: {end}"""
    return f"""lab {lab.name} is up: {", ".join(node.name for node in lab.servers)}
  export CLUSTERCTL_CONTEXT={lab.directory}/context.yaml
  export CLUSTERCTL_LAB={lab.directory}
  clusterctl status
  clusterctl lab status
  end it: {end}"""

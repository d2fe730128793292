"""A real script that does its work, but reports a failed start and cannot be stopped."""

import json

from tests.support.faults import marks
from tests.support.faults.cluster_under_test import ClusterUnderTest, now_wall

pytestmark = marks.long

MARK = "/run/half-started"
WORK, CLEAN_UP = f"touch {MARK}", f"rm -f {MARK}"


def apply(cluster, name, start, stop):
    head = {"apiVersion": "clusterctl/v1"}
    spec = {"group": "jobs", "type": "script"}
    spec |= {"start": {"text": f"#!/bin/sh\n{start}\n"}, "stop": {"text": f"#!/bin/sh\n{stop}\n"}}
    servers = {"servers": ["n1", "n2"]}
    documents = [
        {**head, "kind": "Group", "metadata": {"name": "jobs"}, "spec": servers},
        {**head, "kind": "Resource", "metadata": {"name": name}, "spec": spec},
    ]
    path = cluster.lab.directory / f"{name}.yaml"
    path.write_text("\n---\n".join(json.dumps(document) for document in documents))
    return cluster.ctl("apply", str(path))


def marked(cluster):
    look = f"ls {MARK} 2>/dev/null; true"
    return [server for server in ("n1", "n2") if cluster.on(server, "sh", "-c", look).strip()]


def test_a_corrected_script_starts_only_where_it_was_left(tmp_path):
    cluster = ClusterUnderTest.start(tmp_path / "d")
    try:
        apply(cluster, "base", "true", "true")
        cluster.wait_group(name="jobs", on="n1")
        began = now_wall()
        apply(cluster, "job", f"{WORK}; exit 1", "exit 1")
        cluster.wait_event("resource_start_failed", began, resource="job")
        cluster.ctl("move", "group/jobs", "--to", "n2")
        assert marked(cluster) == ["n1"]

        answer = apply(cluster, "job", WORK, CLEAN_UP)
        assert "may be partly active on n1" in answer.out + answer.err
        refused = cluster.ctl("start", "resource/job", check=False)
        assert "may be partly active on n1" in refused.err
        cluster.wait_reason("move its group back", name="jobs")
        assert marked(cluster) == ["n1"]

        cluster.ctl("move", "group/jobs", "--to", "n1")
        cluster.wait_event("resource_started", began, resource="job", by="n1")
        cluster.ctl("move", "group/jobs", "--to", "n2")
        cluster.wait_event("resource_started", began, resource="job", by="n2")
        assert marked(cluster) == ["n2"]
    finally:
        cluster.down()

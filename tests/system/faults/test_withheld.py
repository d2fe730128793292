"""A real script that does its work, but reports a failed start and cannot be stopped."""

import json

import pytest

from tests.support.faults import marks
from tests.support.faults.cluster_under_test import ClusterUnderTest, now_wall

pytestmark = marks.long

MARK = "/run/half-started"
WORK, CLEAN_UP = f"touch {MARK}", f"rm -f {MARK}"


def document(kind, name, spec):
    head = {"apiVersion": "clusterctl/v1", "kind": kind, "metadata": {"name": name}}
    return json.dumps({**head, "spec": spec})


def write(cluster, **scripts):
    documents = [document("Group", "jobs", {"servers": ["n1", "n2"]})]
    for name, commands in scripts.items():
        start, stop = ({"text": f"#!/bin/sh\n{command}\n"} for command in commands)
        spec = {"group": "jobs", "type": "script", "start": start, "stop": stop}
        documents.append(document("Resource", name, spec))
    path = cluster.lab.directory / "jobs.yaml"
    path.write_text("\n---\n".join(documents))
    return str(path)


def apply(cluster, name, start, stop):
    return cluster.ctl("apply", write(cluster, **{name: (start, stop)}), "--source", "jobs")


def marked(cluster):
    look = f"ls {MARK} 2>/dev/null; true"
    return [server for server in ("n1", "n2") if cluster.on(server, "sh", "-c", look).strip()]


@pytest.fixture
def cluster(tmp_path):
    cluster = ClusterUnderTest.start(tmp_path / "d")
    try:
        yield cluster
    finally:
        cluster.down()


def leave_job_on_n1(cluster):
    apply(cluster, "base", "true", "true")
    cluster.wait_group(name="jobs", on="n1")
    began = now_wall()
    apply(cluster, "job", f"{WORK}; exit 1", "exit 1")
    cluster.wait_event("resource_start_failed", began, resource="job")
    cluster.ctl("move", "group/jobs", "--to", "n2")
    assert marked(cluster) == ["n1"]
    return began


def test_a_corrected_script_starts_only_where_it_was_left(cluster):
    began = leave_job_on_n1(cluster)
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


def test_a_script_is_renamed_only_after_a_confirmed_deletion(cluster):
    began = leave_job_on_n1(cluster)
    renamed = write(cluster, base=("true", "true"), task=(WORK, CLEAN_UP))
    prune = ("--source", "jobs", "--prune", "--stop", "--yes")
    assert "task cannot replace it" in cluster.ctl("apply", renamed, *prune, check=False).err
    refused = cluster.ctl("delete", "resource/job", check=False)
    assert "check that nothing of it runs there" in refused.err
    assert marked(cluster) == ["n1"]

    cluster.on("n1", "sh", "-c", CLEAN_UP)
    cluster.ctl("delete", "resource/job", "--yes")
    apply(cluster, "task", WORK, CLEAN_UP)
    cluster.wait_event("resource_started", began, resource="task", by="n2")
    assert marked(cluster) == ["n2"]

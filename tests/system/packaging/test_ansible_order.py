"""The order of the playbook's tasks. test_ansible.py runs them."""

from pathlib import Path

from ruamel.yaml import YAML

PLAYBOOK = Path(__file__).parents[3] / "packaging/ansible/install.yaml"


def test_a_server_of_another_cluster_is_refused_before_its_secrets_are_replaced() -> None:
    (play,) = YAML(typ="safe").load(PLAYBOOK)
    place = {task["name"]: number for number, task in enumerate(play["tasks"])}
    checks = "Read the name of their cluster", "Make sure that no stopped cluster is there"
    assert max(map(place.__getitem__, checks)) < place["Write the secrets"]
    assert place["Write the secrets"] < place["Begin the cluster"]

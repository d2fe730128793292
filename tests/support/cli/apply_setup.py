"""Setup that `test_apply.py` shares with other tests."""

NEW = "apiVersion: clusterctl/v1\nkind: Group\nmetadata: {name: db}\nspec: {servers: [n1]}\n"

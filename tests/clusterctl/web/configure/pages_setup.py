"""Setup that `test_pages.py` shares with other tests."""

SAVE = "Save and review"
RETRIES = {"spec.activationRetries": "2"}
MARKUP = '"></textarea><script>alert(1)</script>'
SCRIPT = """\
apiVersion: clusterctl/v1
kind: Resource
metadata: {name: queue}
spec: {group: web, type: script, start: {file: start.sh}}
"""

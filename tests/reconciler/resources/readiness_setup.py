"""Setup that `test_readiness.py` shares with other tests."""

HEAD = "apiVersion: clusterctl/v1\nkind: Resource\nmetadata: {name: app}\nspec:\n  group: web\n  "
APPLICATION = """type: application
  command: [/opt/app, run]
  stopCommand: [/opt/stop]
  user: app
  userGroup: staff
  cwd: /srv
  startedWhen: {port: 8080}
"""

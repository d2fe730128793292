"""Who may use the API and the console, what they may do there, and what they did.

Begin with `roles`. `visibility` and `editing` say what a role sees and changes; `accounts` and
`sessions` recognise people and programs; `vault` keeps their records in the store. Nothing here
serves HTTP: `clusterctl.web.api` and the commands `user`, `token` and `audit` import this folder.
"""

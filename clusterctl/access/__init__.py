"""Authentication, authorisation and auditing for the API and the console.

Begin with `roles`. `visibility` and `editing` define what a role may see and change. `accounts` and
`sessions` authenticate users and programs, and `vault` keeps their records in the store. Nothing
here serves HTTP: `clusterctl.web.api` and the commands `user`, `token` and `audit` import this
package.
"""

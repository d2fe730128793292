"""Defines the routes of the configuration pages, and the role that each requires."""

from clusterctl.access.roles import Role
from clusterctl.web.console.configure import editor, history, objects, review
from clusterctl.web.console.configure.workspace import page_route

ROUTES = [
    page_route("/configure", objects.show),
    page_route("/configure/download", objects.download),
    page_route("/configure/change", objects.change),
    page_route("/configure/paste", objects.paste),
    page_route("/configure/new", editor.edit),
    page_route("/configure/edit/{ref:path}", editor.edit),
    page_route("/configure/review", review.show),
    page_route("/configure/choices", editor.server_choices, group=None),
    # Servers run an agent to learn its parameters.
    page_route("/configure/parameters", editor.agent_parameters, Role.ADMIN, None),
    page_route("/configure/history", history.show_all, group=None),
    page_route("/configure/history/{revision}", history.show_one, group=None),
    page_route("/configure/history/{revision}/download", history.download, group=None),
    page_route("/configure/history/{revision}/rollback", history.roll_back, group=None),
]

"""The searchable lists of groups, mirrors and monitors, least healthy first."""

from clusterctl.web.console.frame.live import Query, Values, live_page
from clusterctl.web.console.frame.moment import Moment

MAX_ROWS = 200


def _values(now: Moment, query: Query) -> Values:
    text = query.get("q", "").strip().lower()

    def is_wanted(kind: str, name: str) -> bool:
        return text in name.lower() and (not query.get("troubled") or now.rank(kind, name) < 0)

    def worst_first(kind: str, names: list[str]) -> list[str]:
        wanted = (name for name in names if is_wanted(kind, name))
        return sorted(wanted, key=lambda name: now.rank(kind, name))

    groups = [one for one in now.groups if is_wanted("group", one.name)]
    monitors = worst_first("monitor", sorted(now.specs.monitors))
    return {
        "groups": groups[:MAX_ROWS],
        "mirrors": [now.mirrors[name] for name in worst_first("resource", list(now.mirrors))],
        "monitors": [now.state.monitor(name) for name in monitors[:MAX_ROWS]],
        "left_out": len(groups[MAX_ROWS:]) + len(monitors[MAX_ROWS:]),
    }


ROUTES = [live_page("/groups", "pages/groups.html", _values)]

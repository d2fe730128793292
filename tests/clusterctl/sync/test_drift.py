"""drift and history show what the syncer has found."""

from tests.support.sync.fixtures import Site, commit, git


def test_an_override_is_spec_drift_and_history_names_the_commit(site: Site) -> None:
    run = site.cluster.run
    git(site.folder, "init")
    made = commit(site.folder)
    site.sync()
    assert f"sync@{made[:7]}" in run("history").out
    run("override", "group/shop", "--reason", "incident")
    assert run("set", "group/shop", "startup=manual").code == 0
    site.sync()
    spec = run("drift").out.partition("State drift")[0]
    assert "spec.startup: manual → auto" in spec
    assert "incident" in spec

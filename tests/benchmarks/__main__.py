"""`python -m tests.benchmarks [NAME…] [--profile P] [--runs 5] [--soak MINUTES] [--page]`.

Each benchmark runs in a lab of three servers with TLS, but for `pair` and the engines of `mirror`.
Outages are what a client sees that asks the floating address every 5 ms. Every run is printed as
one JSON line, with the machine's load, as soon as it is over; at the end come the tables.
"""

import argparse
import asyncio
import json
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from clusterctl.client.failure import Failure
from clusterctl.lab.demo.story import Client, Lab
from clusterctl.lab.plan import LabError
from tests.benchmarks import (
    commands,
    console,
    growth,
    idle,
    importing,
    kept,
    machine,
    many_peers,
    migration,
    mirror,
    mirror_engines,
    mirror_lab,
    mixed,
    monitors,
    paf,
    page,
    pair,
    peers,
    pgbench,
    place,
    proxies,
    report,
    scale,
    soak,
    tolerance,
)
from tests.benchmarks.faults import FAULTS
from tests.benchmarks.observer import observing

PROFILES = ("default", "fast-lan")
CALM = ("idle", "status", "idle-200")
ON_THE_PAGE = (*FAULTS, "peers", "apply", *CALM, "decide")
ALL = (*ON_THE_PAGE, "monitors", "mirror", "import")
BY_NAME = {
    "many-peers": lambda _: many_peers.measure(),
    "console": console.measure,
    "migration": lambda runs: migration.measure(runs, libvirt=False),
    "migration-libvirt": lambda runs: migration.measure(runs, libvirt=True),
    "mirror-engines": mirror_engines.measure,
    "mixed": lambda _: mixed.measure(),
    "paf": paf.measure,
    "pair": pair.measure,
    "pgbench": pgbench.measure,
    "proxies": proxies.measure,
    "stalls": lambda _: tolerance.measure("default"),
    "stalls-virtual": lambda _: tolerance.measure("virtual"),
}
"""These run only when named: they take long, or need what `setup.sh long` or `guest` installs."""
GAP_MS = 12
Run = dict[str, Any]


async def _measure_faults(lab: Lab, profile: str, names: list[str], runs: int) -> list[Run]:
    results = []
    async with Client(lab, GAP_MS) as client, observing(lab) as cluster:
        for name in names:
            for number in range(runs):
                run: Run = {"benchmark": name, "profile": profile, "run": number}
                try:
                    found = await FAULTS[name](cluster, client)
                except Exception as error:  # noqa: BLE001 - the other runs are worth having
                    print(json.dumps({**run, "failed": repr(error)}), file=sys.stderr)
                    continue
                results.append({**run, "value": found.pop("ms"), **found})
                print(json.dumps(results[-1]), file=sys.stderr, flush=True)
    return results


def _faults(profile: str, names: list[str], runs: int) -> list[Run]:
    if not names:
        return []
    with place.lab_of(profile, place.web_specs()) as lab:
        for server in place.SERVERS:  # a lab's own timeout is shorter than the slow BMC needs
            lab.clusterctl("set", f"server/{server}", "fencing.levels[0].timeout-")
        return asyncio.run(_measure_faults(lab, profile, names, runs))


def _apply(runs: int) -> Iterator[Run]:
    for number in range(runs):
        with place.lab_of("default", "") as lab:
            found = scale.apply_to_online(lab)
        yield {"benchmark": "apply", "run": number, "value": found.pop("ms"), **found}


def _calm(names: list[str], seconds: float, runs: int) -> Iterator[Run]:
    """The benchmarks that break nothing share one lab."""
    with place.lab_of("default", "") as lab:
        if "idle" in names:
            for run in idle.measure(lab, seconds):
                yield {"benchmark": "idle-cpu", "value": run["cpu_percent"], **run}
                spent = {name: part["cpu"] for name, part in run["parts"].items()}
                whole = round(sum(spent.values()), 2)
                yield {"benchmark": "idle-server", "value": whole, "spent": spent}
                yield {"benchmark": "idle-memory", "value": run["agent_and_pulse_pss_mib"]}
                yield {"benchmark": "idle-pulse", "value": run["parts"]["pulse"]["cpu"]}
            yield {"benchmark": "idle-echo", "value": idle.echo_percent(seconds / 5)}
        if "status" in names:
            yield from commands.measure(lab, runs)
        if "idle-200" in names:
            for run in idle.measure(lab, seconds, 200):
                why = {word: run[word] for word in ("spent", "because")}
                yield {"benchmark": "idle-200-cpu", "value": run["cpu_percent"], **why}
                yield {"benchmark": "idle-200-memory", "value": run["agent_and_pulse_pss_mib"]}


def _soak(minutes: float) -> Iterator[Run]:
    with place.lab_of("default", place.web_specs()) as lab:
        place.settle(lab, "web")
        for run in soak.soak(lab, minutes):
            yield {"benchmark": "soak", "value": run["false"], **run}


def _told(runs: Iterator[Run], failures: list[str]) -> list[Run]:
    found = []
    try:
        for run in runs:
            found.append({"profile": "default", **run})
            print(json.dumps(found[-1]), file=sys.stderr, flush=True)
    except (Failure, LabError, TimeoutError) as error:  # the other benchmarks are worth having
        failures.append(repr(error))
        print(json.dumps({"failed": repr(error)}), file=sys.stderr)
    return found


def _options(argv: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks")
    parser.add_argument("names", nargs="*", choices=[*ALL, *BY_NAME, []], metavar="NAME")
    parser.add_argument("--profile", choices=PROFILES, action="append")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=idle.SECONDS, help="of the idle cost")
    parser.add_argument("--soak", type=float, default=0.0, metavar="MINUTES")
    parser.add_argument("--json", type=Path, default=Path("build/bench.json"))
    parser.add_argument("--page", action="store_true", help=f"write {page.PATH.name}; no mirrors")
    parser.add_argument("--keep", action="store_true", help="give these runs a section of the page")
    parser.add_argument("--page-only", action="store_true", help="write the page of what is kept")
    if parser.parse_args(argv).page:
        parser.set_defaults(runs=3)
    options = parser.parse_args(argv)
    if options.keep and (options.page or not (options.names or options.soak)):
        parser.error("--keep needs a NAME or --soak, and goes without --page")
    return options


def main(argv: list[str]) -> int:
    options = _options(argv)
    failed = 0 if options.page_only else _measure(options, f'make bench ARGS="{" ".join(argv)}"')
    if options.page or options.keep or options.page_only:
        page.PATH.write_text(page.text(kept.read()))
    return 1 if failed else 0


def _measure(options: argparse.Namespace, command: str) -> int:
    """Measure, print and keep. Return how many runs failed."""
    usual = ON_THE_PAGE if options.page else () if options.soak else ALL
    names = options.names or list(usual)
    before = machine.now()
    own_start_ms = place.own_start_ms()
    runs: list[Run] = [{"benchmark": "own-start", "profile": "default", "value": own_start_ms}]
    profiles = options.profile or (PROFILES[:1] if options.page else PROFILES)
    faults = [name for name in names if name in FAULTS]
    for profile in profiles:
        runs += _faults(profile, faults, options.runs)
    failed = len(profiles) * len(faults) * options.runs - (len(runs) - 1)
    failures: list[str] = []
    if "peers" in names:
        runs += _told(peers.measure(options.runs), failures)
    if "apply" in names:
        runs += _told(_apply(max(1, options.runs // 2)), failures)
    if set(CALM) & set(names):
        runs += _told(_calm(names, options.seconds, options.runs), failures)
    if "decide" in names:
        runs += _told(growth.measure(options.runs), failures)
    if "monitors" in names:
        runs += _told(monitors.measure(options.seconds), failures)
    if "import" in names:
        runs += _told(importing.measure(min(options.runs, 3)), failures)
    if "mirror" in names:
        runs += _told(mirror.measure(min(options.runs, 3)), failures)
        runs += _told(mirror_lab.measure(options.runs), failures)
    for name in sorted(BY_NAME.keys() & names):
        runs += _told(BY_NAME[name](options.runs), failures)
    if options.soak:
        runs += _told(_soak(options.soak), failures)
    failed += len(failures)
    options.json.parent.mkdir(parents=True, exist_ok=True)
    options.json.write_text(
        json.dumps({"own_start_ms": own_start_ms, "runs": runs}, indent=1) + "\n"
    )
    sections = (report.summary(runs), report.phases(runs), report.where_it_goes(runs))
    print("\n\n".join("\n".join(section) for section in sections if section))
    if engines := mirror_engines.side_by_side(runs):
        print("", *engines, sep="\n")
    print(f"\n{failed} runs failed; all runs: {options.json}")
    if options.page or options.keep:
        name = kept.MAIN if options.page else "-".join(names) or "soak"
        kept.keep(name, runs if faults else runs[1:], command, before, failed)
    return failed


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

"""Formats the outcomes of all runs, by event and client, as Markdown."""

from pauses.programs import library_of


def markdown(heading, rows):
    lines = [heading, ["---"] * len(heading), *rows]
    return "".join(f"| {' | '.join(map(str, cells))} |\n" for cells in lines)


def span(times_s):
    known = [time_s for time_s in times_s if time_s is not None]
    if not known:
        return "never"
    shortest = f"{min(known):.1f}"
    longest = f"{max(known):.1f}"
    return longest if shortest == longest else f"{shortest} to {longest}"


def details(outcomes):
    """Has a row for each event and client. The counts are sums over the runs."""
    heading = ["event", "client", "runs", "longest gap, s", "recovery, s"]
    heading += ["hangs", "errors", "aborts", "rebalances", "lost", "duplicates"]
    rows = []
    for event, clients in outcomes.items():
        for client, runs in clients.items():
            rows.append(
                [
                    event,
                    client,
                    len(runs),
                    span(run.longest_gap_s for run in runs),
                    span(run.recovery_s for run in runs),
                    sum(run.hangs for run in runs),
                    sum(len(run.errors) for run in runs),
                    sum(run.aborts for run in runs),
                    sum(run.rebalances for run in runs),
                    sum(len(run.lost) for run in runs),
                    sum(len(run.duplicates) for run in runs),
                ]
            )
    return markdown(heading, rows)


def worst(runs):
    gap = span([max(run.longest_gap_s for run in runs)])
    recoveries_s = [run.recovery_s for run in runs]
    recovery = "never" if None in recoveries_s else span([max(recoveries_s)])
    kinds = sorted({kind for run in runs for kind in run.harm()})
    return ", ".join([f"{gap} ({recovery})", *kinds])


def overview(outcomes):
    """Has a row for each event, and a column for each library."""
    rows = []
    for event, clients in outcomes.items():
        libraries = {}
        for client, runs in clients.items():
            libraries.setdefault(library_of(client), []).extend(runs)
        rows.append([event, *map(worst, libraries.values())])
    legend = "Each cell has the longest gap and the slowest recovery in seconds, and any harm in any run.\n\n"
    return legend + markdown(["event", *libraries], rows)

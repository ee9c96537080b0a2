//! Checks that a user without rights cannot distinguish a populated broker from an empty one.
//!
//! Both get the requests of the macro `everything` in every supported version. The responses must be equal and take
//! about the same time, and the requests must change nothing.

use std::path::Path;

use oncelog_wire::Api;

use crate::broker::Process;
use crate::connection::Answer;
use crate::play::{PATIENCE, Player, now};
use crate::run::player;
use crate::schema::Schema;
use crate::script::{Act, Ask, Script, Setup};
use crate::tree::Tree;

/// How many topics, groups and transactional ids the full broker has beside those that the requests name.
const CROWD: usize = 500;
/// How often each request is timed on each broker.
const ROUNDS: usize = 200;
/// A latency ratio of this size or more counts as a leak.
const LEAK_RATIO: f64 = 2.0;

/// Returns true if nothing leaks.
pub(crate) fn check(program: &Path, macros: &str) -> Result<bool, String> {
    let schema = Schema::built_in().map_err(|wrong| wrong.to_string())?;
    let script = |text: &str| Script::parse("leaks", macros, text).map_err(|wrong| wrong.to_string());
    let start = || Process::start(program, Setup::Secured).map_err(|error| error.to_string());
    let brokers = [start()?, start()?];
    let [mut empty, mut full] = brokers.each_ref().map(|broker| player(&schema, broker.address, None, "leaks"));
    let numbers = (0..CROWD).map(|number| number.to_string()).collect::<Vec<_>>().join(" ");
    empty.play(&script("logins()")?)?;
    full.play(&script(&format!("logins()\nfor n in {numbers}\ncrowd(other@n~)\nend\nthings(c)"))?)?;
    empty.names = full.names.clone();
    let mut players = [empty, full];

    let (everything, inventory) = (script("everything(c, )\ntelemetry()")?, script("inventory(c)")?);
    let before = [players[0].play(&inventory)?, players[1].play(&inventory)?];
    let (frames, mut found) = compare_answers(&mut players, &everything)?;
    let mut ratios = Vec::new();
    for (title, ask) in asks(&everything) {
        let ratio = steady_ratio(&mut players, ask)?;
        if is_telling(ratio) {
            found.push(format!("`{title}` takes {ratio:.2} times as long on the full broker"));
        }
        ratios.push(ratio);
    }
    if before != [players[0].play(&inventory)?, players[1].play(&inventory)?] {
        found.push("the requests changed something".to_owned());
    }
    // As a control, the measurement must detect a real difference.
    let listing = script("Metadata/12 {Topics: null}")?;
    let control = ratio(&mut players, asks(&listing).next().unwrap().1)?;
    if !is_telling(control) {
        return Err(format!("a super user's listing takes {control:.2} times as long, so the times show nothing"));
    }
    ratios.sort_by(f64::total_cmp);
    let (least, median, most) = (ratios[0], ratios[ratios.len() / 2], ratios[ratios.len() - 1]);
    found.iter().for_each(|leak| println!("LEAK {leak}"));
    println!("time on the full broker over time on the empty one, {} requests of {ROUNDS} rounds:", ratios.len());
    println!("  least {least:.2} median {median:.2} most {most:.2}; a super user's Metadata {control:.1}");
    println!("apis {} frames {frames} leaks {}", Api::ALL.len(), found.len());
    Ok(found.is_empty())
}

fn asks(script: &Script) -> impl Iterator<Item = (&str, &Ask)> {
    script.steps.iter().filter_map(|step| match &step.act {
        Act::Ask(ask) => Some((step.title.as_str(), ask)),
        _ => None,
    })
}

/// Returns the number of compared frames and the differences. Every API must have a request in the script.
fn compare_answers(players: &mut [Player<'_>; 2], script: &Script) -> Result<(usize, Vec<String>), String> {
    let (mut frames, mut found) = (0, Vec::new());
    for api in Api::ALL {
        let own: Vec<_> = asks(script).filter(|(_, ask)| ask.api == api.name()).collect();
        for version in api.versions().lowest..=api.versions().highest {
            let before = frames;
            for (title, ask) in own.iter().filter(|(_, ask)| ask.since <= version) {
                let ask = Ask { version, ..(*ask).clone() };
                let (empty, full) = (answer(&mut players[0], &ask)?, answer(&mut players[1], &ask)?);
                frames += 1;
                if empty != full {
                    found.push(format!("`{title}`, version {version}: {} and {}", empty.compact(), full.compact()));
                }
            }
            if frames == before {
                return Err(format!("`everything` in scripts/secured.txt has no request for {api} {version}"));
            }
        }
    }
    Ok((frames, found))
}

/// Returns the response with its error messages, but without the broker's id, start time and port.
fn answer(player: &mut Player<'_>, ask: &Ask) -> Result<Tree, String> {
    let id = player.send(ask)?;
    let mut answer = player.receive(ask, id)?;
    if answer.as_fields().is_none() {
        return Err(format!("{} {}: {}", ask.api, ask.version, answer.compact()));
    }
    answer.remove("/ClusterId");
    answer.remove("/FinalizedFeaturesEpoch");
    answer.remove("/Brokers/0/Port");
    Ok(answer)
}

fn is_telling(ratio: f64) -> bool {
    ratio.max(ratio.recip()) >= LEAK_RATIO
}

/// Repeats the measurement, because a leak shows every time and noise does not.
fn steady_ratio(players: &mut [Player<'_>; 2], ask: &Ask) -> Result<f64, String> {
    for _ in 0..2 {
        let ratio = ratio(players, ask)?;
        if !is_telling(ratio) {
            return Ok(ratio);
        }
    }
    ratio(players, ask)
}

/// Returns the full broker's latency divided by the empty one's. Requests alternate between them, and the tenth
/// percentiles are compared because noise only adds time.
fn ratio(players: &mut [Player<'_>; 2], ask: &Ask) -> Result<f64, String> {
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..ROUNDS {
        for (player, times) in players.iter_mut().zip(&mut times) {
            let frame = player.frame(ask, 0)?;
            let connection = player.connections.get_mut(&ask.connection).ok_or("no connection")?;
            let began = now();
            if !connection.send(&frame) || !matches!(connection.receive(0, PATIENCE), Ok(Answer::Frame(_))) {
                return Err(format!("{} was not answered", ask.api));
            }
            times.push(began.elapsed());
        }
    }
    let [empty, full] = times.map(|mut times| *times.select_nth_unstable(ROUNDS / 10).1);
    Ok(full.div_duration_f64(empty))
}

//! Takes the samples that a scrape renders.
//!
//! Each part of a sample has a loop of its own, so a slow bucket or coordinator holds up no other part, and a gauge that is late keeps its
//! last value. A scrape starts a sample and waits a moment for it. A part that is not done by then is sampled on a timer
//! instead, and later scrapes do not wait for it. So a broker that nobody scrapes takes no samples.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout_at};

use oncelog_engine::SortedMap;
use oncelog_metrics::SampledPart;

use crate::BrokerMonitor;
use crate::scrapes::{RenderedMetrics, Scrapes, render};

/// How long a scrape waits for a sample. It covers the bounded waits of `lags` for partitions and their records.
const PATIENCE: Duration = Duration::from_secs(2);
/// The pause between the samples of a slow part.
const INTERVAL: Duration = Duration::from_secs(1);
/// The timer stops this long after the last scrape.
const TIMER_LASTS: Duration = Duration::from_secs(120);

pub(crate) struct Sampling {
    scrapes: Scrapes,
    /// One for each part but `Services`, which follows `Coordinator`.
    samplers: [Sampler; 3],
    /// When the sample began whose values each part shows.
    shown: parking_lot::Mutex<[(SampledPart, Instant); 4]>,
}

#[derive(Default)]
struct Sampler {
    wanted: Notify,
    progress: watch::Sender<SamplerProgress>,
}

#[derive(Default)]
struct SamplerProgress {
    /// When the last attempt began that has ended.
    attempted: Option<Instant>,
    on_timer_until: Option<Instant>,
}

impl Sampling {
    pub(crate) fn new() -> Self {
        use SampledPart::{Coordinator, History, Partitions, Services};
        let shown = [Partitions, Coordinator, Services, History].map(|part| (part, Instant::now()));
        Self { scrapes: Scrapes::default(), samplers: Default::default(), shown: shown.into() }
    }

    pub(crate) fn completed(&self, part: SampledPart, began: Instant) {
        self.shown.lock().iter_mut().filter(|(listed, _)| *listed == part).for_each(|(_, shown)| *shown = began);
    }
}

impl Sampler {
    fn is_on_timer(&self) -> bool {
        self.progress.borrow().on_timer_until.is_some_and(|until| Instant::now() < until)
    }

    /// Waits until a sample is due, and returns the time at which it begins.
    async fn next(&self) -> Instant {
        tokio::select! {
            () = self.wanted.notified() => {}
            () = sleep(INTERVAL), if self.is_on_timer() => {}
        }
        Instant::now()
    }

    fn attempted(&self, began: Instant) {
        self.progress.send_modify(|progress| {
            progress.attempted = Some(began);
            progress.on_timer_until.take_if(|_| began.elapsed() < PATIENCE / 2);
        });
    }

    async fn refresh(&self, asked: Instant) {
        let was_on_timer = self.is_on_timer();
        // This comes first, because a scraper may give up before the wait ends. A quick sample undoes it.
        self.progress.send_modify(|progress| progress.on_timer_until = Some(asked + TIMER_LASTS));
        self.wanted.notify_one();
        if !was_on_timer {
            let mut progress = self.progress.subscribe();
            drop(timeout_at(asked + PATIENCE, progress.wait_for(|progress| progress.attempted >= Some(asked))).await);
        }
    }
}

impl BrokerMonitor {
    pub async fn scrape(&self) -> RenderedMetrics {
        let Sampling { scrapes, samplers: [partitions, coordinator, history], shown } = &self.sampling;
        let metrics = self.broker.metrics();
        let fresh = async {
            let asked = Instant::now();
            tokio::join!(partitions.refresh(asked), coordinator.refresh(asked), history.refresh(asked));
            // Another broker may lead by now, and its gauges must be the only ones.
            if self.is_cut_off() {
                metrics.hide_state();
            }
            shown.lock().iter().for_each(|(part, began)| metrics.set_sample_age(*part, began.elapsed()));
            render(metrics)
        };
        scrapes.share(fresh).await
    }

    fn is_cut_off(&self) -> bool {
        self.broker.leadership().is_some_and(|leadership| leadership.is_cut_off())
    }

    pub(crate) async fn take_samples(self: &Arc<Self>) {
        let [partitions, coordinator, history] = &self.sampling.samplers;
        let of_partitions = async {
            let mut high_watermarks = SortedMap::new();
            loop {
                let began = partitions.next().await;
                self.set_local_gauges(&mut high_watermarks);
                self.sampling.completed(SampledPart::Partitions, began);
                partitions.attempted(began);
            }
        };
        let of_coordinator = async {
            loop {
                let began = coordinator.next().await;
                if !self.is_cut_off()
                    && let Some(services) = self.set_state_gauges().await
                {
                    self.broker.metrics().show_state();
                    self.sampling.completed(SampledPart::Coordinator, began);
                    self.set_service_gauges(services, began).await;
                }
                coordinator.attempted(began);
            }
        };
        let of_history = async {
            loop {
                let began = history.next().await;
                self.set_history_reach().await;
                self.sampling.completed(SampledPart::History, began);
                history.attempted(began);
            }
        };
        tokio::join!(of_partitions, of_coordinator, of_history);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_one_scrape_waits_for_a_slow_part_even_if_it_gives_up() {
        let sampler = Sampler::default();
        let waits = async || tokio::time::timeout(PATIENCE / 4, sampler.refresh(Instant::now())).await.is_err();
        assert_eq!([waits().await, waits().await], [true, false]);
        let slow = sampler.next().await;
        sleep(PATIENCE).await;
        sampler.attempted(slow);
        // No scrape asks for this one, and it is quick.
        sampler.attempted(sampler.next().await);
        assert!(tokio::time::timeout(TIMER_LASTS, sampler.next()).await.is_err(), "an idle broker takes no samples");
        assert!(waits().await);
    }
}

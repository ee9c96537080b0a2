//! Lets concurrent scrapes share one sample and its text, whose memory grows with the broker's state.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tokio::sync::Mutex;

use oncelog_metrics::Metrics;

/// The text of `/metrics`, or why there is none.
pub type RenderedMetrics = Result<Bytes, String>;

pub fn render(metrics: &Metrics) -> RenderedMetrics {
    metrics.render().map(Bytes::from).map_err(|error| error.to_string())
}

#[derive(Default)]
pub(super) struct Scrapes {
    /// How many computations have begun.
    begun: AtomicU64,
    /// The last result, with the number of computations that had begun before it.
    last: Mutex<Option<(u64, RenderedMetrics)>>,
}

impl Scrapes {
    /// All scrapes that arrive during one computation share the next, so none gets values from before its request.
    pub(super) async fn share(&self, compute: impl Future<Output = RenderedMetrics>) -> RenderedMetrics {
        let begun_before = self.begun.load(Ordering::SeqCst);
        let mut last = self.last.lock().await;
        if let Some((_, rendered)) = last.as_ref().filter(|(number, _)| *number >= begun_before) {
            return rendered.clone();
        }
        let number = self.begun.fetch_add(1, Ordering::SeqCst);
        let rendered = compute.await;
        *last = Some((number, rendered.clone()));
        rendered
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn scrapes_that_wait_share_the_next_computation() {
        let scrapes = Scrapes::default();
        let scrape = |text: &'static str| {
            scrapes.share(async move {
                tokio::task::yield_now().await;
                Ok(text.into())
            })
        };
        let (first, second, third) = tokio::join!(biased; scrape("a"), scrape("b"), scrape("c"));
        assert_eq!([first, second, third, scrape("d").await].map(Result::unwrap), ["a", "b", "b", "d"]);
    }
}

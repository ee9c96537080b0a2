//! The servers that cluster mode needs: PostgreSQL and SeaweedFS, on loopback and in temporary folders.
//!
//! `conformance/back-ends/install` installs both. A missing program is a failure, never a reason to skip a test.

mod pooler;
mod postgres;
mod process;
mod seaweed;

pub use pooler::Pooler;
pub use postgres::{Postgres, PostgresServer, Standby};
pub use seaweed::{Keys, Seaweed};

/// A database and a bucket.
pub struct Servers {
    pub database: Postgres,
    pub bucket: Seaweed,
}

impl Servers {
    /// Starts both side by side, and returns when they serve.
    pub fn start(standby: Standby) -> Self {
        std::thread::scope(|scope| {
            let bucket = scope.spawn(Seaweed::start);
            Self { database: Postgres::start(standby), bucket: bucket.join().unwrap() }
        })
    }

    /// The variables with which a broker uses them.
    pub fn environment(&self) -> Vec<(&'static str, String)> {
        [self.database.environment(), self.bucket.environment()].concat()
    }
}

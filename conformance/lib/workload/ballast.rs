//! Makes a disk full.

use std::fs::{File, remove_file};
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

/// A file that fills the volume until it is dropped.
pub struct Ballast(PathBuf);

impl Ballast {
    pub fn fill(volume: &Path) -> Self {
        let ballast = Self(volume.join("ballast"));
        let file = File::create(&ballast.0).unwrap();
        let mut end = 0;
        // The broker writes concurrently, so the space is allocated in shrinking chunks until none is left.
        for shift in [30, 26, 22, 18, 14, 12] {
            let piece = 1 << shift;
            loop {
                match fallocate(&file, FallocateFlags::empty(), end, piece) {
                    Ok(()) => end += piece,
                    Err(Errno::NOSPC) => break,
                    Err(error) => panic!("{}: {error}", ballast.0.display()),
                }
            }
            end = file.metadata().unwrap().len();
        }
        ballast
    }
}

impl Drop for Ballast {
    #[expect(clippy::disallowed_methods, reason = "deleting the ballast file frees the volume's space")]
    fn drop(&mut self) {
        remove_file(&self.0).unwrap();
    }
}

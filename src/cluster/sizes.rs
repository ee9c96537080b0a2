//! The sizes at which cluster mode changes its course.

/// A broker has [`ClusterSizes::REAL`]. Tests and the simulator pass small ones, so that a short run crosses every limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterSizes {
    /// A frame holds this much, or one larger entry. Larger frames are no faster, and keep small ones waiting.
    pub frame_bytes: usize,
    /// Followers wait for a larger entry for as long as it takes at this rate.
    pub slowest_bytes_per_ms: u64,
    /// A long write is sent in parts of this size, so that other entries can pass.
    pub part_bytes: u64,
    /// Commits are refused while this much waits for the database, or for the replica.
    pub max_waiting_bytes: usize,
    /// Commits are folded into the replica in batches of this size. Most of them change the same few rows.
    pub fold_bytes: usize,
    /// A chunk of this size takes no further appends.
    pub chunk_bytes: u64,
    pub max_open_chunks: usize,
    /// Each block of a chunk has a checksum in memory, so that damage on the local disk cannot reach the bucket.
    pub block_bytes: usize,
    /// A smaller file stays in memory, and a manifest holds it itself. Every partition has several.
    pub inline_bytes: u64,
    /// The limit for a file that opening its log does not read. A smaller one takes less room than its piece would.
    pub old_inline_bytes: u64,
    /// The size limit of an object, and so of a piece and of one download.
    pub object_bytes: u64,
    /// The size limit of an object with a part of `meta.db` or of a layer.
    pub meta_object_bytes: u64,
    /// A checkpoint uploads the blocks of `meta.db` that have changed.
    pub meta_block_bytes: usize,
    /// This many consecutive pieces move into a page: in a file that may still grow, and in a sealed one.
    pub active_page_pieces: usize,
    pub sealed_page_pieces: usize,
    pub max_page_pieces: usize,
    /// How many objects one call lists, and how many a pass through the bucket keeps in memory.
    pub listed_objects: usize,
    pub window_objects: usize,
    /// Fewer appended bytes are not worth a piece, which every broker and every manifest must remember.
    pub least_piece_bytes: u64,
    /// The limit for appends outside transactions, once pieces move into pages. Java's batches have 16 KiB at most.
    /// Smaller appends of a heavy topic are uploaded too, after some time to grow.
    pub least_plain_piece_bytes: u64,
    /// Fewer unused bytes in the bucket are not worth the requests that would free them.
    pub tolerated_waste_bytes: u64,
    /// How many objects one step of a checkpoint uploads side by side. Each is in memory meanwhile.
    pub uploads: usize,
    /// A followed log keeps its new index entries and producers in memory, so it is opened again after this many bytes.
    pub followed_bytes: u64,
}

impl ClusterSizes {
    pub const REAL: Self = Self {
        frame_bytes: 1 << 20,
        slowest_bytes_per_ms: 1 << 10,
        part_bytes: 256 << 10,
        max_waiting_bytes: 16 << 20,
        fold_bytes: 512 << 10,
        chunk_bytes: 8 << 20,
        max_open_chunks: 512,
        block_bytes: 64 << 10,
        inline_bytes: 1 << 10,
        old_inline_bytes: 128,
        object_bytes: 8 << 20,
        meta_object_bytes: 8 << 20,
        meta_block_bytes: 4 << 10,
        active_page_pieces: 128,
        sealed_page_pieces: 16,
        max_page_pieces: 1_024,
        listed_objects: 5_000,
        window_objects: 50_000,
        least_piece_bytes: 64 << 10,
        least_plain_piece_bytes: 8 << 10,
        tolerated_waste_bytes: 8 << 20,
        uploads: 3,
        followed_bytes: 256 << 20,
    };

    /// The size of an object of appends.
    pub fn pack_bytes(&self) -> u64 {
        self.object_bytes / 2
    }
}

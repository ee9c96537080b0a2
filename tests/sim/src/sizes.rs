//! The small sizes with which a short run crosses every limit of the broker.

use oncelog_engine::coordinator::WorkPerTurn;
use oncelog_runtime::harness::build::HarnessOptions;
use oncelog_store::journal::BLOCK_BYTES;
use oncelog_store::mem_disk::MemDisk;

pub const STORE: oncelog_store::StoreSizes = oncelog_store::StoreSizes {
    new_half_bytes: 6 * BLOCK_BYTES,
    entry_bytes: 600,
    settle_bytes: 48 << 10,
    write_back_bytes: 150,
    recent_slots: 5,
    slot_bytes: 200,
    idle_commits: 8,
    sync_all_files: 2,
    hidden_scan_bytes: 200,
    threads: 1,
    open_logs: 2,
    reclaim_step_bytes: 128,
};

pub const CLUSTER: oncelog_cluster::ClusterSizes = oncelog_cluster::ClusterSizes {
    frame_bytes: 2_000,
    slowest_bytes_per_ms: 16,
    part_bytes: 300,
    max_waiting_bytes: 1 << 20,
    fold_bytes: 2_000,
    chunk_bytes: 700,
    max_open_chunks: 8,
    block_bytes: 128,
    inline_bytes: 100,
    old_inline_bytes: 20,
    object_bytes: 700,
    meta_object_bytes: 40_000,
    meta_block_bytes: 1_024,
    active_page_pieces: 3,
    sealed_page_pieces: 2,
    max_page_pieces: 4,
    listed_objects: 25,
    window_objects: 30,
    least_piece_bytes: 1,
    least_plain_piece_bytes: 1,
    tolerated_waste_bytes: 1,
    uploads: 1,
    followed_bytes: 3_000,
};

const PORTIONS: WorkPerTurn =
    WorkPerTurn { visits_per_turn: 2, letters_per_batch: 3, rows_per_commit: 3, waiting_history_bytes: 8 << 20 };

pub fn small_disk() -> MemDisk {
    MemDisk::with_sizes(STORE)
}

pub fn small_options() -> HarnessOptions {
    HarnessOptions { portions: PORTIONS, sizes: STORE, ..HarnessOptions::default() }
}

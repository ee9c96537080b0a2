//! Whether a cluster's appends go through the database or the bucket.

use oncelog_sim::cluster::ageing::routes_just_above_the_rate;

#[test]
fn a_load_just_above_the_databases_rate_stays_in_the_bucket() {
    let mut routes = routes_just_above_the_rate();
    routes.dedup();
    assert_eq!(routes, [false, true]);
}

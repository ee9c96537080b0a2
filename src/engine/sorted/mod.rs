//! The ordered map and set of the program, with little code for a new element type.
//!
//! The compiler makes a copy of a collection for every pair of key and value, and the program has over two hundred
//! pairs. Copies of `BTreeMap` would be a quarter of all that it compiles. A `BTreeMap` also allocates room for eleven
//! entries at its first insertion, and most maps here hold one or two. The methods work like those of `BTreeMap` and
//! `BTreeSet` with the same names, unless their comments say otherwise.

mod iter;
mod map;
mod set;
#[cfg(test)]
mod tests;

pub use map::{LookupHint, MapEntry, SortedMap};
pub use set::SortedSet;

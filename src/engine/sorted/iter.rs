//! Iterators over the chunks of a map.

use std::slice;

/// The entries between two positions, in order.
#[derive(Debug)]
pub struct MapRange<'a, K, V> {
    pub(super) front: slice::Iter<'a, (K, V)>,
    pub(super) middle: slice::Iter<'a, Vec<(K, V)>>,
    pub(super) back: slice::Iter<'a, (K, V)>,
}

impl<K, V> Clone for MapRange<'_, K, V> {
    fn clone(&self) -> Self {
        Self { front: self.front.clone(), middle: self.middle.clone(), back: self.back.clone() }
    }
}

impl<'a, K, V> Iterator for MapRange<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front.len() == 0 {
            self.front = match self.middle.next() {
                Some(chunk) => chunk.iter(),
                None => std::mem::take(&mut self.back),
            };
        }
        let (key, value) = self.front.next()?;
        Some((key, value))
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for MapRange<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.back.len() == 0 {
            self.back = match self.middle.next_back() {
                Some(chunk) => chunk.iter(),
                None => std::mem::take(&mut self.front),
            };
        }
        let (key, value) = self.back.next_back()?;
        Some((key, value))
    }
}

/// All entries, in order. Unlike a range, it knows how many are left.
#[derive(Debug)]
pub struct MapIter<'a, K, V> {
    pub(super) range: MapRange<'a, K, V>,
    pub(super) left: usize,
}

impl<K, V> Clone for MapIter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { range: self.range.clone(), left: self.left }
    }
}

impl<'a, K, V> Iterator for MapIter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        self.range.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }

    fn last(mut self) -> Option<Self::Item> {
        self.next_back()
    }
}

impl<K, V> DoubleEndedIterator for MapIter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.left = self.left.checked_sub(1)?;
        self.range.next_back()
    }
}

impl<K, V> ExactSizeIterator for MapIter<'_, K, V> {}

/// All keys, in order.
#[derive(Debug)]
pub struct MapKeys<'a, K, V>(pub(super) MapIter<'a, K, V>);

impl<K, V> Clone for MapKeys<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<'a, K, V> Iterator for MapKeys<'a, K, V> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        Some(self.0.next()?.0)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }

    fn last(mut self) -> Option<&'a K> {
        self.next_back()
    }
}

impl<'a, K, V> DoubleEndedIterator for MapKeys<'a, K, V> {
    fn next_back(&mut self) -> Option<&'a K> {
        Some(self.0.next_back()?.0)
    }
}

impl<K, V> ExactSizeIterator for MapKeys<'_, K, V> {}

/// All entries in order, with values that can be changed.
#[derive(Debug)]
pub struct IterMut<'a, K, V> {
    pub(super) front: slice::IterMut<'a, (K, V)>,
    pub(super) middle: slice::IterMut<'a, Vec<(K, V)>>,
    pub(super) back: slice::IterMut<'a, (K, V)>,
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        if self.front.len() == 0 {
            self.front = match self.middle.next() {
                Some(chunk) => chunk.iter_mut(),
                None => std::mem::take(&mut self.back),
            };
        }
        let (key, value) = self.front.next()?;
        Some((key, value))
    }
}

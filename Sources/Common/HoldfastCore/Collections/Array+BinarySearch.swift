extension Array {
    /// Returns the elements from the first that does not satisfy `isBefore`, by binary search.
    ///
    /// All elements that satisfy it must come first.
    @inlinable
    package func dropSortedPrefix(while isBefore: (Element) -> Bool) -> ArraySlice<Element> {
        var (low, high) = (0, self.count)
        while low < high {
            let middle = (low + high) / 2
            if isBefore(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return self[low...]
    }
}

// Range+PartitionPoint.swift: binary search over a range of integers, such as the indices of an array.
// Belongs here: the search. Never here: imports, because the lowest modules depend on this one.

extension Range where Bound: FixedWidthInteger {
    /// Returns the first value for which `isBefore` is false, or `upperBound` if there is none.
    ///
    /// If the values that satisfy `isBefore` do not all come first, the result is the end of one run of them, or
    /// `lowerBound`.
    @inlinable @inline(__always)
    package func partitionPoint<Failure: Error>(
        _ isBefore: (Bound) throws(Failure) -> Bool
    ) throws(Failure) -> Bound {
        var low = lowerBound
        var high = upperBound
        while low < high {
            // This is the mean of `low` and `last`, rounded down. Their sum or their difference could overflow.
            let last = high &- 1
            let middle = (low & last) &+ ((low ^ last) &>> 1)
            if try isBefore(middle) { low = middle &+ 1 } else { high = middle }
        }
        return low
    }
}

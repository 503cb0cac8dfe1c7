package import HoldfastCore
package import HoldfastRecords

extension JobSpec {
    /// The number of places at which the comparison of two instances may find their names.
    private static let instanceNameLimit = 512

    /// Returns whether one template yields this job under `key`, and `sibling` under `siblingKey`.
    ///
    /// The cluster stores no template, so the definitions may differ wherever each has its own name.
    package func isInstance(_ key: Key, like sibling: JobSpec, _ siblingKey: Key) -> Bool {
        guard let pool = key.template, pool == siblingKey.template else { return false }
        let left = Array(JobsFile.serializeFields(of: self).utf8)
        let right = Array(JobsFile.serializeFields(of: sibling).utf8)
        let leftName = Array(key.text.utf8.dropFirst(pool.text.utf8.count))
        let rightName = Array(siblingKey.text.utf8.dropFirst(pool.text.utf8.count))
        var pending = [(0, 0)]
        var seen = Set<[Int]>()
        while var (index, other) = pending.popLast(), seen.count <= Self.instanceNameLimit {
            while index < left.count, other < right.count {
                if left[index...].starts(with: leftName), right[other...].starts(with: rightName),
                    seen.insert([index, other]).inserted
                {
                    pending.append((index + leftName.count, other + rightName.count))
                }
                guard left[index] == right[other] else { break }
                index = index + 1
                other = other + 1
            }
            if index == left.count, other == right.count { return true }
        }
        return false
    }
}

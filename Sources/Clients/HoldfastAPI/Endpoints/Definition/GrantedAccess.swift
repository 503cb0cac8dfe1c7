/// A kind of access that the host configuration can grant to an application, by name.
package enum GrantedAccess: Hashable, Sendable {
    case readBucket
    /// Writes the values of a bucket, which includes reading them.
    case writeBucket
    /// Adds tasks to a queue that has a fixed program, and manages those tasks.
    case queue
    /// Holds a lock, and finds its holder.
    case lock
    /// Takes numbers from a sequence.
    case sequence
    /// Connects to a job by its key, which starts it if it is on demand.
    case job
}

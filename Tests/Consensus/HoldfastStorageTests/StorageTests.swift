import Testing

/// The parent suite of the storage tests.
///
/// The tests run serially, because they block on the disk and on child processes, and the
/// cooperative thread pool is small.
@Suite("Storage", .serialized)
enum StorageTests {}

import Testing

/// The parent suite of all tests that run agents, guards and jobs as real processes.
///
/// The tests of one process run serially, because they block their threads and share its network.
@Suite("End to end", .serialized)
enum EndToEndTests {}

import Testing

/// The parent suite of the transport tests.
///
/// The tests run serially, because they block in system calls and the cooperative thread pool is
/// small.
@Suite("Transport", .serialized)
enum TransportTests {}

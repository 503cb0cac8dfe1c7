import Glibc

/// Starts POSIX threads that are never joined.
package enum DetachedThread {
    private final class Work {
        let run: @Sendable () -> Void

        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }

    /// Runs `work` on a new thread, which retains the closure until it returns.
    ///
    /// - Returns: `false` if the thread could not be created.
    package static func start(_ work: @escaping @Sendable () -> Void) -> Bool {
        let holder = Unmanaged.passRetained(Work(work))
        var thread = pthread_t()
        let result = pthread_create(
            &thread, nil,
            { @Sendable argument in
                guard let argument else { return nil }
                Unmanaged<Work>.fromOpaque(argument).takeRetainedValue().run()
                return nil
            }, holder.toOpaque())
        guard result == 0 else {
            holder.release()
            return false
        }
        pthread_detach(thread)
        return true
    }
}
